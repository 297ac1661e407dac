/** The selected key: its value, history and actions. */
import { html } from "./html.js";
import { arrayOf, keyLabel } from "./bytes.js";
import { Changes } from "./changes.js";
import { Comparison } from "./comparison.js";
import { openDialog } from "./dialog.js";
import { draftOf } from "./draft.js";
import { bytes, count } from "./format.js";
import { useCurrent, useRead } from "./hooks.js";
import { commit, readKey } from "./key-api.js";
import { History } from "./key-history.js";
import { leaseFact } from "./lease-link.js";
import { lockNameOf } from "./lock-keys.js";
import { CopyAsCurl, PaneHead } from "./pane-header.js";
import { EditButton, Facts, saveFile, Status, timeLeft } from "./components.js";
import { withTime } from "./revision-times.js";
import { keysHash } from "./routes.js";
import { change, notify, state } from "./store.js";
import { GoToTime } from "./time-bar.js";
import { guardedTxn } from "./transactions.js";
import { offerUndo, planAndAsk } from "./undo-dialog.js";
import { useViews } from "./values.js";

const HIDDEN = {
  name: "hidden",
  show: () => html`<p class="empty">The value is hidden. Select a view to show it.</p>`,
};

export function KeyPane() {
  const { key, revision, view } = state.route;
  const now = useCurrent((signal) => readKey(key, null, signal), key);
  const readOld = async (signal) => (revision === null ? null : readKey(key, revision, signal));
  const old = useRead(readOld, [key, revision], state.refreshes);
  const { data: item, error } = revision === null ? now : old;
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
        : item !== undefined && html`<${Views} item=${item} when=${when} />`
    }
    ${revision === null && view !== "history" && html`<${Changes} target=${{ key }} />`}
  `;
}

function factsOf(item, shownRevision) {
  const { key, version, createRevision, revision, value, lease, expiresAt } = item;
  return [
    ["Version", count(version)],
    ["Created at", `revision ${withTime(createRevision)}`],
    ["Modified at", `revision ${withTime(revision)}`],
    ["Size", bytes(value.length)],
    shownRevision === null && [
      "Expires",
      expiresAt === null ? "Never" : `in ${timeLeft(expiresAt)}`,
    ],
    leaseFact({ key, lease }),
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

function askToDelete({ key, revision, createRevision }) {
  const label = keyLabel(key);
  let guard = { revision };
  const dialog = openDialog({
    title: `Delete ${label}?`,
    text: lockNameOf(key) !== null && "This key belongs to a lock, whose owner is not notified.",
    fields: [{ name: "name", label: "Type the key to confirm", mustBe: label }],
    action: "Delete",
    isDanger: true,
    async run(_, { isRetry }) {
      const deletedAt = await commit(guardedTxn([{ key, ...guard, value: null }]));
      if (deletedAt !== null) return offerUndo(`Deleted ${label}`, deletedAt, { key });
      const current = await readKey(key, null);
      if (current === null) return notify(`${label} is already deleted`);
      // A key that is rewritten all the time would fail every guard on its mod revision.
      guard = { createRevision: current.createRevision };
      dialog.update({ action: "Delete anyway" });
      const offer = "You can delete it anyway, whatever its value is by then.";
      // The cluster keeps the result of an unconfirmed attempt only for a limited time.
      const reason =
        isRetry && current.createRevision !== createRevision
          ? "Your earlier attempt may have been applied. Another client has created this key again."
          : "Another client has changed this key, so it was not deleted.";
      throw new Error(`${reason} ${offer}`);
    },
  });
}

/** `item` is null if the key does not exist. */
function Views({ item, when }) {
  const { key, revision, view } = state.route;
  const ofValue = useViews(item?.value ?? "");
  const missing = () => html`<p class="empty">This key does not exist${when}.</p>`;
  // The rows of a cluster that was replaced must not be kept.
  const history = () => html`<${History} key=${state.overview?.cluster.id} item=${item} />`;
  const views = [
    ...(item === null ? [{ name: "value", title: "Value", show: missing }] : ofValue),
    { name: "history", title: "History", show: history },
  ];
  const first = state.hidesValues && item !== null ? HIDDEN : views[0];
  const shown = views.find(({ name }) => name === view) ?? first;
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
