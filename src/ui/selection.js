/** The key or the folder that is shown beside the tree, with its older versions. */
import { ApiError, ask, keyPath, pathOf } from "./api.js";
import { redraw, state, tell } from "./store.js";
import { reload } from "./tree.js";
import { watch } from "./watch.js";

const RELOAD_MS = 250;

/**
 * Either a key or a prefix is selected. `item` is the key as it was read last; null: there is none.
 * `older` has earlier versions, the latest first. `draft` is being edited; null: nothing is.
 */
export const selection = {
  key: null,
  prefix: null,
  item: null,
  isLoading: false,
  problem: null,
  older: [],
  isOldest: false,
  compared: null,
  draft: null,
  count: null,
};

const EMPTY = { ...selection };
let minRevision;
let reloadTimer = null;

export function selectKey(key) {
  Object.assign(selection, EMPTY, { key, isLoading: true });
  minRevision = undefined;
  watch({ key }, readSoon);
  void readSelected();
}

export function selectFolder(prefix) {
  Object.assign(selection, EMPTY, { prefix });
  watch({ prefix });
  redraw();
  void countKeys(prefix);
}

async function countKeys(prefix) {
  const query = { prefix, count_only: true, consistency: "stale" };
  const { count } = await ask(pathOf("/v1/kv", query)).catch(() => ({ count: null }));
  if (selection.prefix === prefix) selection.count = count;
  redraw();
}

/** Several changes in a short time are read once. */
function readSoon() {
  reloadTimer ??= setTimeout(() => {
    reloadTimer = null;
    void readSelected();
  }, RELOAD_MS);
}

/** Reads one key as it is, or as it was, from the node's own memory. Null: there is none. */
async function read(key, revision) {
  const query = {
    consistency: "stale",
    revision,
    min_revision: revision ? undefined : minRevision,
  };
  const body = { keys: [key] };
  return (await ask(pathOf("/v1/batch/get", query), { method: "POST", body })).items[0];
}

async function readSelected() {
  const { key, item: before } = selection;
  if (key === null) return;
  try {
    const item = await read(key);
    if (selection.key !== key) return;
    const isNew = item?.mod_revision !== before?.mod_revision;
    // What went wrong with a draft stays until that is saved or dropped.
    const problem = selection.draft === null ? null : selection.problem;
    Object.assign(selection, { item, isLoading: false, problem });
    if (isNew) Object.assign(selection, { older: [], isOldest: false, compared: null });
  } catch (error) {
    if (selection.key === key) Object.assign(selection, { isLoading: false, problem: error });
  }
  redraw();
}

/** Reads back to a version, each time from the revision before the next one. */
export async function compareWith(version) {
  const { key } = selection;
  try {
    while ((selection.older.at(-1) ?? selection.item).version > version) {
      const next = selection.older.at(-1) ?? selection.item;
      const item = await read(key, next.mod_revision - 1);
      if (selection.key !== key || item === null) return;
      selection.older = [...selection.older, item];
    }
    selection.compared = version;
  } catch (error) {
    const isGone = error instanceof ApiError && error.code === "REVISION_COMPACTED";
    if (isGone) selection.isOldest = true;
    tell(isGone ? "Older versions were compacted away" : error.message, !isGone);
  }
  redraw();
}

/** Runs a write of the page, and reads the result. Returns whether it was done. */
async function write(run) {
  try {
    const { mod_revision: revision } = await run();
    minRevision = revision;
    reload();
    return true;
  } catch (error) {
    selection.problem = error;
    redraw();
    return false;
  }
}

/** Writes the draft, unless somebody has written the key since it was read. */
export async function save() {
  const { key, draft } = selection;
  const query = { version: draft.version, ttl: "keep" };
  const body = { value: draft.text };
  const isDone = await write(() => ask(pathOf(keyPath(key), query), { method: "PUT", body }));
  if (!isDone) return;
  selection.draft = null;
  await readSelected();
  tell(`${key} is written`);
}

/** Begins to edit the key, as the version that is shown. */
export function edit() {
  const { item } = selection;
  selection.draft = { version: item.version, text: item.value };
  selection.problem = null;
  redraw();
}

export async function create(key, text) {
  const query = { version: 0 };
  const put = () => ask(pathOf(keyPath(key), query), { method: "PUT", body: { value: text } });
  await put().then(({ mod_revision: revision }) => {
    reload();
    selectKey(key);
    minRevision = revision;
  });
}

export async function removeSelected() {
  const { key, prefix, item } = selection;
  const options = { method: "DELETE" };
  const path =
    key === null ? pathOf("/v1/kv", { prefix }) : pathOf(keyPath(key), { version: item.version });
  const { deleted } = await ask(path, options);
  tell(deleted === 1 ? "1 key is deleted" : `${deleted} keys are deleted`);
  selectFolder("");
  reload();
}

export function curlOf() {
  const { key, prefix } = selection;
  const path = key === null ? pathOf("/v1/kv", { prefix }) : keyPath(key);
  const user = state.user === null ? "" : `--user '${state.user.replaceAll("'", "'\\''")}' `;
  return `curl -sS ${user}'${location.origin}${path.replaceAll("'", "%27")}'`;
}
