/**
 * The differences that are selected for an undo. A selection maps each key to the mod revision that
 * the user has seen, so a key that changes again is a new difference, which is not selected.
 *
 * Only the URL of a comparison without `select=none` selects all differences, and only once: the
 * page then replaces that URL. So neither a reload nor a move to another node extends a selection.
 */
import { replaceRoute, savedView } from "./router.js";
import { keysHash } from "./routes.js";
import { change, state } from "./store.js";

/** A larger selection is empty after a reload, because browsers limit what a page can save. */
const SAVED_KEYS_MAX = 10_000;

function idOf({ key, prefix, revision }) {
  return keysHash({ key, prefix, revision });
}

export function selectionOf(steps) {
  const writable = steps.filter(({ action }) => action !== "skip");
  return new Map(writable.map(({ key, modRevision }) => [key, modRevision]));
}

export function isSelected(selection, { key, action, modRevision }) {
  return action !== "skip" && selection.get(key) === modRevision;
}

/** The selection that was chosen for the comparison at this route, or null. */
export function chosenSelection(route) {
  return state.selections.get(idOf(route)) ?? null;
}

/** The selection of the open comparison, whose differences are `steps`. */
export function currentSelection(steps) {
  const { route } = state;
  const chosen = chosenSelection(route) ?? savedView()?.selection;
  return chosen ?? selectionOf(route.select === "none" ? [] : steps);
}

/** Keeps the selection of the open comparison for later comparisons, and for a reload. */
export function keepSelection(selection) {
  const { route } = state;
  state.selections.set(idOf(route), selection);
  const saved = selection.size <= SAVED_KEYS_MAX ? { selection } : null;
  replaceRoute({ ...route, select: "none" }, saved);
}

export function chooseSelection(route, selection) {
  state.selections.set(idOf(route), selection);
  change();
}
