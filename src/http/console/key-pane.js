/** The selected key: its value, history and actions. */
import { html } from "./html.js";
import { arrayOf, keyLabel } from "./bytes.js";
import { Changes } from "./changes.js";
import { Comparison } from "./comparison.js";
import { openDialog } from "./dialog.js";
import { draftOf } from "./draft.js";
import { Editor } from "./editor.js";
import { bytes, count } from "./format.js";
import { useCurrent, usePages, useRead } from "./hooks.js";
import { commit, readKey } from "./key-api.js";
import { CopyAsCurl, PaneHead } from "./pane-header.js";
import { EditButton, Facts, Pager, saveFile, Status, Table, timeLeft } from "./components.js";
import { REVISION_COLUMNS, withTime } from "./revision-times.js";
import { routeToHash, keysHash } from "./routes.js";
import { change, state } from "./store.js";
import { GoToTime } from "./time-bar.js";
import { guardedTxn } from "./transactions.js";
import { offerUndo, planAndAsk } from "./undo-dialog.js";
import { previewOf, useViews } from "./values.js";

const HISTORY_PAGE = 8;

export function KeyPane() {
  const { key, revision, view } = state.route;
  const now = useCurrent((signal) => readKey(key, null, signal), key);
  const readOld = async (signal) => (revision === null ? null : readKey(key, revision, signal));
  const old = useRead(readOld, [key, revision], state.refreshes);
  const { data: item, error } = revision === null ? now : old;
  if (state.draft !== null)
    return html`<${PaneHead} note="Editing" /><${Editor} item=${now.data} />`;
  const isPast = revision !== null && item !== undefined && now.data !== undefined;
  const when = revision === null ? "" : ` at revision ${withTime(revision)}`;
  return html`
    <${PaneHead} note=${revision !== null && `As it was${when}`}>
      <${GoToTime} />
      <${CopyAsCurl} />
      ${item && html`<button onClick=${() => download(item)}>Download</button>`}
      ${revision === null && item && html`<${EditActions} item=${item} />`}
      ${isPast && html`<${PastActions} old=${item} current=${now.data} />`}
    <//>
    <${Status} data=${item} error=${error} />
    ${item && html`<${Facts} kind="facts small" facts=${factsOf(item, revision)} />`}
    ${
      isPast && view === "compare"
        ? html`<${Comparison} left=${item?.value ?? null} right=${now.data?.value ?? null}
            titles=${[`Revision ${withTime(revision)}`, "Current"]} />`
        : item
          ? html`<${Views} item=${item} />`
          : item === null && html`<p class="empty">This key does not exist${when}.</p>`
    }
    ${revision === null && html`<${Changes} target=${{ key }} />`}
  `;
}

function factsOf({ version, createRevision, revision, value, lease, expiresAt }, shownRevision) {
  return [
    ["Version", count(version)],
    ["Created at", `revision ${withTime(createRevision)}`],
    ["Modified at", `revision ${withTime(revision)}`],
    ["Size", bytes(value.length)],
    shownRevision === null && [
      "Expires",
      expiresAt === null ? "Never" : `in ${timeLeft(expiresAt)}`,
    ],
    lease !== null && [
      "Lease",
      html`<a href=${routeToHash({ tab: "leases", lease })}>${lease}</a>`,
    ],
  ];
}

function download({ key, value }) {
  const name = keyLabel(key).split("/").findLast(Boolean) ?? "value";
  saveFile(name, new Blob([arrayOf(value)], { type: "application/octet-stream" }));
}

function EditActions({ item }) {
  return html`
    <${EditButton} class="danger" onClick=${() => askToDelete(item)}>Delete…<//>
    <${EditButton} class="main" onClick=${() => change({ draft: draftOf(item) })}>Edit<//>
  `;
}

function PastActions({ old, current }) {
  const { key, revision, view } = state.route;
  const isCompared = view === "compare";
  const undo = () => planAndAsk({ target: { key }, revision });
  return html`
    <a class="button" href=${keysHash({ key, revision, view: isCompared ? null : "compare" })}>
      ${isCompared ? "Show value" : "Compare with current"}
    </a>
    ${old?.value !== current?.value && html`<${EditButton} class="main" onClick=${undo}>Undo…<//>`}
  `;
}

function askToDelete({ key, revision }) {
  const label = keyLabel(key);
  openDialog({
    title: `Delete ${label}?`,
    fields: [{ name: "name", label: "Type the key to confirm", mustBe: label }],
    action: "Delete",
    isDanger: true,
    async run() {
      const present = await commit(guardedTxn([{ key, revision, value: null }]));
      if (present === null) {
        throw new Error("Another client has changed this key, so it was not deleted.");
      }
      offerUndo(`Deleted ${label}`, { target: { key }, revision: present - 1, present });
    },
  });
}

function Views({ item }) {
  const { key, revision, view } = state.route;
  const views = [
    ...useViews(item.value),
    { name: "history", title: "History", show: () => html`<${History} item=${item} />` },
  ];
  const shown = views.find(({ name }) => name === view) ?? views[0];
  return html`
    <nav class="tabs views" aria-label="Views of the value">
      ${views.map(({ name, title }) => {
        const current = name === shown.name ? "page" : null;
        return html`<a href=${keysHash({ key, revision, view: name })}
          aria-current=${current}>${title}</a>`;
      })}
    </nav>
    <div key=${shown.name} class="view">${shown.show()}</div>
  `;
}

/** Reads versions, newest first. Each one is found at the revision before its successor. */
async function readVersions({ key, revision }, signal) {
  const items = [];
  let next = revision;
  try {
    do {
      const item = await readKey(key, next, signal);
      if (item !== null) items.push({ ...item, preview: previewOf(item) });
      next = item?.version > 1 ? item.revision - 1 : null;
    } while (next !== null && items.length < HISTORY_PAGE);
  } catch (error) {
    if (error.code !== "REVISION_COMPACTED") throw error;
    return { items, next: null, isCompacted: true };
  }
  return { items, next };
}

function History({ item }) {
  const { key } = item;
  const read = (start, signal) => {
    // The item's mod revision may be compacted even though the item still exists.
    return readVersions({ key, revision: start ?? state.route.revision }, signal);
  };
  const { data, error, pager } = usePages(read, [key, state.route.revision], item.revision);
  const link = (revision, view, text) =>
    html`<a href=${keysHash({ key, revision, view })}>${text}</a>`;
  const columns = [
    ["Version", ({ version, revision }) => link(revision, null, `Version ${version}`)],
    ["Value", ({ preview }) => preview, "preview"],
    ...REVISION_COLUMNS,
    ["", ({ revision }) => link(revision, "compare", "Compare"), "action"],
  ];
  return html`
    <${Status} data=${data} error=${error} />
    <${Table} columns=${columns} rows=${data?.items} keyOf=${(one) => one.revision} />
    ${data?.isCompacted && html`<p class="hint">Older versions have been compacted.</p>`}
    <${Pager} label="versions" ...${pager} />
  `;
}
