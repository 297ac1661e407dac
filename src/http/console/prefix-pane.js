/** The keys below the selected prefix, now or at an earlier revision. */
import { html } from "./html.js";
import { keyLabel } from "./bytes.js";
import { Changes } from "./changes.js";
import { openDialog } from "./dialog.js";
import { newDraft } from "./draft.js";
import { bytes, NONE, plural } from "./format.js";
import { unlessHidden } from "./hidden-values.js";
import { usePages, useRead, whenKeysChange } from "./hooks.js";
import { countKeys, deletePrefix, listKeys } from "./key-api.js";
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

function Listing() {
  const { prefix, revision } = state.route;
  const wanted = { prefix, revision };
  const total = useRead((signal) => countKeys(wanted, signal), wanted, whenKeysChange()).data;
  const read = async (from, signal) => {
    const page = await listKeys({ ...wanted, from, limit: PAGE, withValues: true }, signal);
    return { ...page, items: page.items.map((item) => ({ ...item, preview: previewOf(item) })) };
  };
  const { data, error, pager } = usePages(read, wanted, whenKeysChange());
  const when = revision === null ? "" : ` at revision ${withTime(revision)}`;
  const isHidden = prefix === "" && error?.code === "PERMISSION_DENIED";
  const columns = [
    ["Key", ({ key }) => html`<${KeyLink} name=${key} from=${prefix} revision=${revision} />`],
    ["Value", ({ preview }) => unlessHidden(preview), "preview"],
    ["Size", ({ value }) => bytes(value.length), "number"],
    ...REVISION_COLUMNS,
    ["Expires in", ({ expiresAt }) => (expiresAt === null ? NONE : timeLeft(expiresAt)), "number"],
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
  openDialog({
    title: `Delete all keys that begin with ${label}?`,
    text: `This prefix currently has ${plural(total, "key")}.`,
    fields: [{ name: "name", label: "Type the prefix to confirm", mustBe: label }],
    action: "Delete",
    isDanger: true,
    async run() {
      const { deleted, revision } = await deletePrefix(prefix);
      const text = `Deleted ${plural(deleted, "key")}`;
      if (deleted === 0) notify(text);
      else offerUndo(text, { target: { prefix }, revision: revision - 1, present: revision });
    },
  });
}
