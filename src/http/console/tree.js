/** The keys as a tree of folders. Each open folder reads one page at a time. */
import { html, useRef } from "./html.js";
import { parentFolders, keyLabel } from "./bytes.js";
import { plural } from "./format.js";
import { usePages, whenKeysChange } from "./hooks.js";
import { listKeys, readableKeys } from "./key-api.js";
import { Pager, Status } from "./components.js";
import { keysHash } from "./routes.js";
import { change, state } from "./store.js";

const PAGE = 50;

/** The prefixes of the open folders. */
const opened = new Set();
let revealed = null;

export function Tree() {
  const { key, prefix, revision } = state.route;
  const selected = key ?? prefix;
  if (selected !== revealed) for (const folder of parentFolders(selected)) opened.add(folder);
  revealed = selected;
  const current = prefix === "" ? "true" : null;
  return html`
    <a class="row root" href=${keysHash({ revision })} aria-current=${current}>All keys</a>
    <${Folder} prefix="" />
  `;
}

async function readFolder(wanted, signal) {
  try {
    return await listKeys({ ...wanted, limit: PAGE, isGrouped: true }, signal);
  } catch (error) {
    if (wanted.prefix !== "" || error.code !== "PERMISSION_DENIED") throw error;
    // A user who cannot read all keys sees only the ranges that their roles grant.
    const { items, rangeCount } = await readableKeys(signal);
    const start = wanted.from ?? 0;
    const next = start + PAGE < items.length ? start + PAGE : null;
    return { items: items.slice(start, start + PAGE).filter(({ key }) => key), next, rangeCount };
  }
}

function Folder({ prefix }) {
  const { revision } = state.route;
  const lastRead = useRef(Infinity);
  const read = async (from, signal) => {
    const page = await readFolder({ prefix, from, revision }, signal);
    const before = revision === null ? lastRead.current : Infinity;
    lastRead.current = revision === null ? page.revision : Infinity;
    return { ...page, before };
  };
  const { data, error, pager } = usePages(read, [prefix, revision], whenKeysChange());
  const ranges = data?.rangeCount > 0 && plural(data.rangeCount, "key range");
  return html`
    <div class="level">
      <${Status} data=${data} error=${error} />
      ${data?.items.length === 0 && html`<p class="empty">No keys</p>`}
      <ul>
        ${data?.items.map((item) => {
          const text = keyLabel(item.key.slice(prefix.length) || item.key);
          if (item.isFolder)
            return html`<${FolderRow} key=${item.key} name=${item.key} text=${text} />`;
          const isChanged = item.revision > data.before;
          return html`<${KeyRow} key=${`${item.key}\0`} name=${item.key} text=${text}
            note=${isChanged && "changed"} />`;
        })}
      </ul>
      ${ranges && html`<p class="hint">You can also read ${ranges}: see the Users tab.</p>`}
      <${Pager} label=${keyLabel(prefix) || "the top level"} ...${pager} />
    </div>
  `;
}

function setOpen(name, isOpen) {
  if (isOpen) opened.add(name);
  else opened.delete(name);
  change();
}

function FolderRow({ name, text }) {
  const { prefix, revision } = state.route;
  const isOpen = opened.has(name);
  const onKeyDown = ({ key }) => {
    if (key === "ArrowRight" || key === "ArrowLeft") setOpen(name, key === "ArrowRight");
  };
  const onArrow = (event) => {
    event.preventDefault();
    event.stopPropagation();
    setOpen(name, !isOpen);
  };
  return html`
    <li>
      <a class="row" href=${keysHash({ prefix: name, revision })} title=${keyLabel(name)}
        tabindex="-1"
        aria-expanded=${String(isOpen)} aria-current=${prefix === name ? "true" : null}
        onClick=${() => setOpen(name, !(isOpen && prefix === name))} onKeyDown=${onKeyDown}>
        <span class="arrow" aria-hidden="true" onClick=${onArrow}></span>
        <span class="text">${text}</span>
      </a>
      ${isOpen && html`<${Folder} prefix=${name} />`}
    </li>
  `;
}

export function KeyRow({ name, text, note, kind = "key" }) {
  const { [kind]: selected, revision } = state.route;
  return html`
    <li>
      <a class="row leaf" href=${keysHash({ [kind]: name, revision })} title=${keyLabel(name)}
        tabindex="-1" aria-current=${selected === name ? "true" : null}>
        <span class="text">${text}</span>
        ${note && html`<span class="changed">${note}</span>`}
      </a>
    </li>
  `;
}

/** Moves the focus between rows with the arrow keys. Rows are not in the tab order. */
export function moveInTree(event) {
  const rows = [...event.currentTarget.querySelectorAll("#search, .row")];
  const at = rows.indexOf(document.activeElement);
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step === undefined || at === -1) return;
  event.preventDefault();
  rows[at + step]?.focus();
}
