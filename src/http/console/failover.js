/** Fails over to another member when the console's node stops responding. */
import { connectTo, request } from "./api.js";
import { isDialogOpen } from "./dialog.js";
import { isModified } from "./draft.js";
import { sameViewAt } from "./hidden-values.js";
import { notify, state } from "./store.js";

const TIMEOUT_MS = 2_000;

/** The origin of a member's client URL, or null if it has no usable one. */
export function originOf({ client_url: url }) {
  return /^https?:\/\//.test(url ?? "") && URL.canParse(url) ? new URL(url).origin : null;
}

/** Returns the overview from the new node, or null if no other node responds. */
export async function failOver() {
  const { overview } = state;
  if (overview === null) return null;
  const failed = overview.answered_by;
  const others = overview.members.filter(({ name }) => name !== failed).map(originOf);
  const origins = others.filter((origin) => origin !== null);
  // Nodes accept requests only from pages at a member's client URL, or with --allow-origin.
  const candidates = new Set([location.origin, ...origins]);
  candidates.delete(state.origin);
  const found = await chooseNode([...candidates], overview.store.revision);
  if (found === null) {
    const isAtMember = overview.members.map(originOf).includes(location.origin);
    if (!isAtMember && state.problem !== null) await moveToOneOf(origins);
    return null;
  }
  connectTo(found.origin);
  const warning = found.revision < overview.store.revision ? ", which has older data" : "";
  notify(`${failed} stopped responding. Connected to ${found.overview.answered_by}${warning}.`);
  return found.overview;
}

/** Returns the first node that has `revision`, or else the one with the newest data, or null. */
async function chooseNode(origins, revision) {
  let newest = null;
  const probe = async (origin) => {
    const node = await overviewAt(origin);
    if (newest === null || node.revision > newest.revision) newest = node;
    if (node.revision < revision) throw new Error("older data");
    return node;
  };
  return Promise.any(origins.map(probe)).catch(() => newest);
}

async function overviewAt(origin) {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const overview = await request("/v1/overview", { origin, signal });
  if (overview.cluster.id !== state.overview.cluster.id) throw new Error("another cluster");
  return { origin, overview, revision: overview.store.revision };
}

/**
 * Navigates to the same view on another member. A page opened under a name such as `localhost`
 * cannot read other members' responses, but an opaque request still shows which member is up.
 */
async function moveToOneOf(origins) {
  const probe = async (origin) => {
    await fetch(`${origin}/livez`, { mode: "no-cors", signal: AbortSignal.timeout(TIMEOUT_MS) });
    return origin;
  };
  const origin = await Promise.any(origins.map(probe)).catch(() => null);
  if (origin === null || isModified(state.draft) || isDialogOpen()) return;
  location.assign(sameViewAt(origin));
}
