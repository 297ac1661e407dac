/**
 * Switches to another member when the console's node stops responding, or is removed.
 *
 * The other members refuse a page that came from a removed node, or that was opened at a host name,
 * such as `localhost`, that is not in the node's client URL. The console then reloads itself from
 * another member. The user must then sign in again.
 */
import { connectTo, request } from "./api.js";
import { isModified } from "./draft.js";
import { sameViewAt } from "./hidden-values.js";
import { withinSession } from "./session.js";
import { change, notify, state } from "./store.js";

const TIMEOUT_MS = 2_000;

/** Whether a starting node has served this page. `readNode` replaces such a page. */
export const isProvisional = document.documentElement.hasAttribute("data-provisional");

/** The origins of the other members. They are public, and so outlast a session. */
let others = [];
/** Whether several nodes have responded at the page's origin. A proxy does its own failover. */
let isBehindProxy = false;

/** The origin of a member's client URL, or null if it has no usable one. */
export function originOf({ client_url: url }) {
  return /^https?:\/\//.test(url ?? "") && URL.canParse(url) ? new URL(url).origin : null;
}

function readAt(origin, timeoutMs) {
  const path = state.needsUser ? "/ui/sign-in" : "/v1/overview";
  return request(path, { origin, signal: AbortSignal.timeout(timeoutMs) });
}

/** Returns the node's overview, or the response of `/ui/sign-in` while a sign-in is needed. */
export async function readNode(timeoutMs) {
  const response = await readAt(state.origin, timeoutMs);
  if (isProvisional) await reloadPage();
  const before = state.overview?.answered_by;
  isBehindProxy ||= before !== undefined && before !== response.answered_by;
  noteResponse(response);
  return response;
}

/** Never settles, so that the user cannot begin any work on the page that is being replaced. */
function reloadPage() {
  location.reload();
  return new Promise(() => {});
}

function noteResponse({ origins, members, answered_by: own }) {
  others =
    origins ?? members.filter(({ name }) => name !== own).flatMap((one) => originOf(one) ?? []);
  change({ movesTo: null });
}

/** Returns the response of the new node as `readNode` does, or null if no other node responds. */
export async function failOver(error) {
  const { overview } = state;
  // Nodes accept requests only from pages at a member's client URL, or with --allow-origin.
  const candidates = new Set([location.origin, ...others]);
  candidates.delete(state.origin);
  const revision = overview?.store.revision ?? 0;
  const found = await chooseNode([...candidates], revision);
  if (found === null) {
    const isFromProxy = isBehindProxy || error.code === "";
    if (state.problem !== null && !isFromProxy) await moveToOtherMember(error);
    return null;
  }
  connectTo(found.origin);
  noteResponse(found.response);
  if (overview !== null) {
    const what = error.code === "MEMBER_REMOVED" ? "was removed" : "stopped responding";
    const warning = found.revision < revision ? ", which has older data" : "";
    notify(
      `${overview.answered_by} ${what}. Connected to ${found.response.answered_by}${warning}.`,
    );
  }
  return found.response;
}

/** Returns the first node that has `revision`, or else the one with the newest data, or null. */
async function chooseNode(origins, revision) {
  let newest = null;
  const probe = async (origin) => {
    const node = await nodeAt(origin);
    if (newest === null || node.revision > newest.revision) newest = node;
    if (node.revision < revision) throw new Error("older data");
    return node;
  };
  return Promise.any(origins.map(probe)).catch(() => newest);
}

async function nodeAt(origin) {
  const response = await readAt(origin, TIMEOUT_MS);
  const isOther = state.overview !== null && response.cluster.id !== state.overview.cluster.id;
  if (isOther) throw new Error("another cluster");
  return { origin, response, revision: response.store?.revision ?? 0 };
}

/**
 * Navigates to the same view on a member that is up, but refuses this page. Members refuse a page
 * that came from a removed node, or that was opened under a name such as `localhost`.
 */
async function moveToOtherMember(error) {
  // The node that the console has switched to may have begun to refuse the page.
  const origins = error.code === "NO_RESPONSE" ? [state.origin, ...others] : others;
  const probes = origins.filter((origin) => origin !== location.origin).map(ifRefusing);
  const movesTo = await withinSession(Promise.any(probes)).catch(() => null);
  change({ movesTo });
  if (movesTo === null || isModified(state.draft) || state.dialog !== null) return;
  location.assign(sameViewAt(movesTo));
}

/**
 * Resolves to the origin if it responds to opaque requests, but not to a readable one. A starting
 * node responds to neither: see src/http/access.ts.
 */
async function ifRefusing(origin) {
  const get = (mode) => fetch(`${origin}/livez`, { mode, signal: AbortSignal.timeout(TIMEOUT_MS) });
  await get("no-cors");
  const outcome = await get("cors").catch((error) => error);
  if (!(outcome instanceof TypeError)) throw new Error("the member accepts this page");
  // The member may have stopped between the two requests.
  await get("no-cors");
  return origin;
}
