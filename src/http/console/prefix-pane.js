/** The keys below the selected prefix, now or at an earlier revision. */
import { html, useRef } from "./html.js";
import { keyAfterFolder, keyLabel } from "./bytes.js";
import { Changes } from "./changes.js";
import { openDialog } from "./dialog.js";
import { newDraft } from "./draft.js";
import { bytes, NONE, plural } from "./format.js";
import { unlessHidden } from "./hidden-values.js";
import { periodically, usePages, useRead, whenKeysChange } from "./hooks.js";
import { countKeys, deletePrefix, listKeys } from "./key-api.js";
import { LOCKS_PREFIX } from "./lock-renewals.js";
import { CopyAsCurl, PaneHead } from "./pane-header.js";
import { EditButton, KeyLink, Pager, Status, Table, timeLeft } from "./components.js";
import { Differences } from "./differences.js";
import { REVISION_COLUMNS, withTime } from "./revision-times.js";
import { keysHash } from "./routes.js";
import { change, notify, state } from "./store.js";
import { GoToTime } from "./time-bar.js";
import { offerUndo } from "./undo-dialog.js";
import { previewOf } from "./values.js";

const PAGE = 10;

export function PrefixPane() {
  const { route } = state;
  if (route.revision !== null && route.view === "compare") return html`<${Differences} />`;
  return html`<${Listing} />`;
}

/** Reads a page of rows. Among all keys, one row with `isFolder` stands for the keys of locks. */
async function readRows(wanted, from, signal) {
  const read = (start, limit) => {
    return listKeys({ ...wanted, from: start, limit, withValues: true }, signal);
  };
  const page = await read(from, PAGE);
  const first = page.items.findIndex(({ key }) => key.startsWith(LOCKS_PREFIX));
  if (wanted.prefix !== "" || first === -1) return page;
  const rows = [...page.items.slice(0, first), { key: LOCKS_PREFIX, isFolder: true }];
  const afterLocks = keyAfterFolder(LOCKS_PREFIX);
  const room = PAGE - rows.length;
  // If the page is full, one more key shows whether another page follows.
  const rest = await read(afterLocks, Math.max(room, 1));
  if (room === 0) return { items: rows, next: rest.items.length > 0 ? afterLocks : null };
  return { items: [...rows, ...rest.items], next: rest.next };
}

/** Makes a cell that only the row of a key fills. */
const ofKey = (cell) => (row) => (row.isFolder ? NONE : cell(row));

function Listing() {
  const { prefix, revision } = state.route;
  const wanted = { prefix, revision };
  const total = useRead((signal) => countKeys(wanted, signal), wanted, whenKeysChange()).data;
  const read = async (from, signal) => {
    const { items, next } = await readRows(wanted, from, signal);
    const withPreview = (row) => (row.isFolder ? row : { ...row, preview: previewOf(row) });
    return { items: items.map(withPreview), next };
  };
  // The renewal of a lease changes no key.
  const hasExpiry = useRef(false);
  const trigger = `${whenKeysChange()} ${hasExpiry.current && periodically()}`;
  const { data, error, pager } = usePages(read, wanted, trigger);
  hasExpiry.current = Boolean(data?.items.some(({ expiresAt }) => expiresAt));
  const when = revision === null ? "" : ` at revision ${withTime(revision)}`;
  const isHidden = prefix === "" && error?.code === "PERMISSION_DENIED";
  const link = ({ key, isFolder }) => {
    return html`<${KeyLink} name=${key} from=${prefix} revision=${revision}
      isPrefix=${isFolder} />`;
  };
  const locks = html`<span class="hint">Locks and elections</span>`;
  const expiry = ({ expiresAt }) => (expiresAt === null ? NONE : timeLeft(expiresAt));
  const columns = [
    ["Key", link],
    ["Value", ({ preview, isFolder }) => (isFolder ? locks : unlessHidden(preview)), "preview"],
    ["Size", ofKey(({ value }) => bytes(value.length)), "number"],
    ...REVISION_COLUMNS.map(([title, cell, kind]) => [title, ofKey(cell), kind]),
    ["Expires in", ofKey(expiry), "number"],
  ].slice(0, revision === null ? 6 : 5);
  return html`
    <${PaneHead} note=${total === undefined ? "" : plural(total, "key") + when}>
      <${GoToTime} />
      <${CopyAsCurl} />
      <${Actions} total=${total} />
    <//>
    ${
      isHidden
        ? html`<p class="empty">You can read only some keys. Select one in the tree.</p>`
        : html`<${Status} data=${data} error=${error} />`
    }
    ${data?.items.length === 0 && html`<p class="empty">There are no keys here.</p>`}
    <div class="listing">
      <${Table} columns=${columns} rows=${data?.items} keyOf=${({ key }) => key} />
      <${Pager} label="keys" ...${pager} />
    </div>
    ${revision === null && !isHidden && html`<${Changes} target=${{ prefix }} />`}
  `;
}

function Actions({ total }) {
  const { prefix, revision } = state.route;
  if (revision !== null) {
    const href = keysHash({ prefix, revision, view: "compare" });
    return html`<a class="button main" href=${href}>Compare and undo</a>`;
  }
  return html`
    ${
      prefix !== "" &&
      total > 0 &&
      html`<${EditButton} class="danger" onClick=${() => askToDelete(prefix, total)}>
        Delete all…
      <//>`
    }
    <${EditButton} class="main" onClick=${() => change({ draft: newDraft(prefix) })}>New key<//>
  `;
}

function askToDelete(prefix, total) {
  const label = keyLabel(prefix);
  const hasLocks = prefix.startsWith(LOCKS_PREFIX) || LOCKS_PREFIX.startsWith(prefix);
  const locks = hasLocks ? " Deleting the keys of a lock releases it, and notifies nobody." : "";
  const textOf = (keys) => `This prefix currently has ${plural(keys, "key")}.${locks}`;
  let isRecounted = false;
  const dialog = openDialog({
    title: `Delete all keys that begin with ${label}?`,
    text: textOf(total),
    fields: [{ name: "name", label: "Type the prefix to confirm", mustBe: label }],
    action: "Delete",
    isDanger: true,
    async run(_, { signal, isRetry }) {
      const current = await countKeys({ prefix, revision: null });
      signal.throwIfAborted();
      // A prefix that grows all the time is refused only once.
      if (current > total && !isRecounted) {
        isRecounted = true;
        dialog.update({ text: textOf(current) });
        const advice = isRetry
          ? "Confirm again to delete them too, unless the last attempt was applied."
          : "Nothing was deleted, so confirm again.";
        throw new Error(`Keys were added meanwhile. ${advice}`);
      }
      const { deleted, revision } = await deletePrefix(prefix);
      const text = `Deleted ${plural(deleted, "key")}`;
      if (deleted === 0) notify(text);
      else offerUndo(text, revision, { prefix });
    },
  });
}
