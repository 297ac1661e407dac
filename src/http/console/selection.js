/**
 * The differences that are selected for an undo. A selection maps each key to the mod revision that
 * the user has seen, so a key that changes again is a new difference, which is not selected.
 */
import { keysHash } from "./routes.js";
import { change, state } from "./store.js";

function idOf({ key, prefix, revision, select }) {
  return keysHash({ key, prefix, revision, select });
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

export function chooseSelection(route, selection) {
  state.selections.set(idOf(route), selection);
  change();
}
