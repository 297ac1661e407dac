/** What is known of the selected key or folder, its changes, and what can be done with it. */
import { html } from "./lib/preact.js";
import { openDialog } from "./dialog.js";
import { editable, visible, withEdit } from "./exact-text.js";
import { bytes, clock, count, span } from "./format.js";
import { compareWith, create, curlOf, edit, removeSelected, save, selection } from "./selection.js";
import { redraw, state, tell } from "./store.js";
import { Comparison, Value } from "./values.js";
import { changes } from "./watch.js";

const VERSIONS_SHOWN = 6;

export function Pane() {
  const { key } = selection;
  return html`
    <div class="pane">
      ${key === null ? html`<${FolderHead} />` : html`<${KeyHead} />`}
      <${Changes} />
    </div>
  `;
}

function Actions({ children }) {
  return html`
    <div class="actions">
      <button onClick=${copyCurl}>Copy as curl</button>
      ${state.isUnlocked && children}
    </div>
  `;
}

async function copyCurl() {
  const text = curlOf();
  try {
    await navigator.clipboard.writeText(text);
    tell("Copied");
  } catch {
    // Browsers have no clipboard for pages without TLS, except on the same machine.
    tell(text);
  }
}

function FolderHead() {
  const { prefix, count: keys } = selection;
  return html`
    <header>
      <h3>${visible(prefix) || "All keys"}</h3>
      <p class="hint">${keys === null ? "" : keys === 1 ? "1 key" : `${count(keys)} keys`}</p>
      <${Actions}>
        <${NewKey} from=${prefix} />
        ${
          prefix !== "" &&
          html`<button class="danger" onClick=${() => askToDelete(prefix)}>Delete all…</button>`
        }
      </${Actions}>
    </header>
    ${prefix === "" && html`<${Store} />`}
  `;
}

/** What the store holds, as the node that answers knows it. */
function Store() {
  const store = state.overview?.store;
  if (store === undefined) return null;
  const backedUpAt = store.last_backup;
  const backup = backedUpAt === null ? "none" : `${span(Date.now() - new Date(backedUpAt))} ago`;
  const facts = [
    ["Revision", count(store.revision)],
    ["Keys and values", bytes(store.key_bytes)],
    ["History", bytes(store.history_bytes)],
    ["Watches", count(store.watchers)],
    ["Last backup", backup],
  ];
  return html`
    <dl class="facts">
      ${facts.map(([title, text]) => html`<div><dt>${title}</dt><dd>${text}</dd></div>`)}
    </dl>
  `;
}

function NewKey({ from }) {
  const fields = [
    { name: "key", label: "Key", value: from },
    { name: "value", label: "Value", type: "area" },
  ];
  const about = {
    title: "New key",
    text: "It is refused if there is such a key already.",
    fields,
    action: "Create",
    run: ({ key, value }) => create(key, value),
  };
  return html`<button onClick=${() => openDialog(about)}>New key…</button>`;
}

function askToDelete(name) {
  const isFolder = selection.key === null;
  openDialog({
    title: isFolder ? `Delete all keys below ${name}` : `Delete ${name}`,
    text: `To go on, type ${name}`,
    fields: [{ name: "name", label: isFolder ? "Prefix" : "Key", mustBe: name }],
    action: "Delete",
    isBad: true,
    run: removeSelected,
  });
}

function KeyHead() {
  const { key, item, isLoading, problem, draft, compared } = selection;
  const older = selection.older.find(({ version }) => version === compared);
  return html`
    <header>
      <h3>${visible(key)}</h3>
      <p class="hint">${isLoading ? "Loading" : item === null ? "" : factsOf(item)}</p>
      <${Actions}>
        ${
          item !== null &&
          html`
          <button disabled=${item.encoding === "base64"} onClick=${edit}>Edit</button>
          <button class="danger" onClick=${() => askToDelete(key)}>Delete…</button>
        `
        }
      </${Actions}>
    </header>
    ${item === null && !isLoading && !problem && html`<p class="empty">There is no such key.</p>`}
    ${draft === null && problem !== null && html`<p class="problem">${problem.message}</p>`}
    ${draft !== null && html`<${Editor} />`}
    ${item !== null && draft === null && html`<${Versions} />`}
    ${
      item !== null &&
      draft === null &&
      (older
        ? html`<${Comparison} older=${older} newer=${item} />`
        : html`<${Value} item=${item} />`)
    }
  `;
}

function factsOf({ version, mod_revision: revision, ttl_ms: ttlMs }) {
  const end = ttlMs === undefined ? "" : `, ends in ${span(ttlMs)}`;
  return `version ${count(version)}, revision ${count(revision)}${end}`;
}

function Versions() {
  const { item, compared, isOldest } = selection;
  if (item.version === 1) return null;
  const first = Math.max(1, item.version - VERSIONS_SHOWN);
  const others = Array.from({ length: item.version - first }, (_, at) => item.version - 1 - at);
  const last = selection.older.at(-1)?.version ?? item.version;
  const showNow = () => {
    selection.compared = null;
    redraw();
  };
  return html`
    <div class="versions" role="group" aria-label="Versions">
      <button aria-pressed=${compared === null} onClick=${showNow}>${item.version}, now</button>
      ${others.map((version) => {
        const isGone = isOldest && version < last;
        const show = () => compareWith(version);
        return html`
          <button aria-pressed=${compared === version} disabled=${isGone} onClick=${show}>
            ${version}
          </button>
        `;
      })}
    </div>
  `;
}

function Editor() {
  const { draft, item, problem } = selection;
  const hasMoved = problem?.code === "VERSION_MISMATCH";
  const cancel = () => {
    Object.assign(selection, { draft: null, problem: null });
    redraw();
  };
  return html`
    <textarea
      class="editor"
      aria-label="Value"
      rows="12"
      spellcheck=${false}
      value=${editable(draft.text)}
      onInput=${(event) => (draft.text = withEdit(draft.text, event.target.value))}
    ></textarea>
    ${
      hasMoved &&
      html`<p class="problem" role="alert">
      Not written: somebody has changed this key since version ${draft.version}. It is now
      version ${item?.version ?? 0}.
    </p>`
    }
    ${problem !== null && !hasMoved && html`<p class="problem" role="alert">${problem.message}</p>`}
    <div class="actions">
      <button class="main" onClick=${save}>Save over version ${draft.version}</button>
      <button onClick=${cancel}>${hasMoved ? "Show what is there now" : "Cancel"}</button>
    </div>
  `;
}

function Changes() {
  const { list, isFlood, problem } = changes;
  const from = selection.prefix ?? "";
  const how = isFlood ? "so many that only some are shown" : "as they happen";
  return html`
    <div class="changes">
      <h4>Changes <small>${how}</small></h4>
      ${problem && html`<p class="hint">${problem}</p>`}
      ${list.length === 0 && !problem && html`<p class="empty">None since you look.</p>`}
      <ol>
        ${list.map(({ key, event, version, mod_revision: revision, at }) => {
          const what =
            event === "put" ? `version ${version}` : event === "delete" ? "deleted" : "expired";
          const [name, note] =
            selection.key === null
              ? [key.slice(from.length), what]
              : [what, `revision ${revision}`];
          return html`
            <li key=${`${revision} ${key}`}>
              <time>${clock(at)}</time><span>${name}</span><small>${note}</small>
            </li>
          `;
        })}
      </ol>
    </div>
  `;
}
