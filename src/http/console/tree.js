/** The keys as a tree of folders. Each open folder reads one page at a time. */
import { html, useLayoutEffect, useRef } from "./html.js";
import { parentFolders, keyLabel } from "./bytes.js";
import { plural } from "./format.js";
import { usePages, whenKeysChange } from "./hooks.js";
import { listKeys, readableKeys } from "./key-api.js";
import { Pager, Status } from "./components.js";
import { keysHash } from "./routes.js";
import { change, state } from "./store.js";

const PAGE = 50;

export function Tree() {
  const { key, prefix, revision } = state.route;
  const selected = key ?? prefix;
  if (selected !== state.revealed) {
    for (const folder of parentFolders(selected)) state.openFolders.add(folder);
  }
  state.revealed = selected;
  const current = prefix === "" ? "true" : null;
  return html`
    <a class="row root" href=${keysHash({ revision })} aria-current=${current}>All keys</a>
    <${Folder} prefix="" />
  `;
}

/** The entry of a folder that is or contains the selected key or prefix, or null. */
function entryOnPath(folder) {
  const selected = state.route.key ?? state.route.prefix;
  if (!selected.startsWith(folder) || selected === folder) return null;
  return parentFolders(selected).find((each) => each.length > folder.length) ?? selected;
}

/** Reads a page. `revealed` has the entry on the selected path, if that is on another page. */
async function readFolder(wanted, signal) {
  try {
    const page = await listKeys({ ...wanted, limit: PAGE, isGrouped: true }, signal);
    const from = entryOnPath(wanted.prefix);
    if (from === null || page.items.some(({ key }) => key === from)) return page;
    const { items } = await listKeys({ ...wanted, from, limit: 1, isGrouped: true }, signal);
    return { ...page, revealed: items.filter(({ key }) => key === from) };
  } catch (error) {
    if (wanted.prefix !== "" || error.code !== "PERMISSION_DENIED") throw error;
    // A user who cannot read all keys sees only the ranges that their roles grant.
    const { items, rangeCount } = await readableKeys(signal);
    const start = wanted.from ?? 0;
    const next = start + PAGE < items.length ? start + PAGE : null;
    const shown = items.slice(start, start + PAGE).filter(({ key }) => key);
    const selected = state.route.key ?? state.route.prefix;
    const isOnPath = ({ key, isFolder }) =>
      isFolder ? selected.startsWith(key) : selected === key;
    const revealed = items.filter((item) => isOnPath(item) && !shown.includes(item));
    return { items: shown, revealed, next, rangeCount };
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
  const trigger = `${whenKeysChange()} ${entryOnPath(prefix)}`;
  const { data, error, pager } = usePages(read, [prefix, revision], trigger);
  const rowOf = (item) => {
    const text = keyLabel(item.key.slice(prefix.length) || item.key);
    if (item.isFolder) return html`<${FolderRow} key=${item.key} name=${item.key} text=${text} />`;
    const note = item.revision > data.before && "changed";
    return html`<${KeyRow} key=${`${item.key}\0`} name=${item.key} text=${text} note=${note} />`;
  };
  const ranges = data?.rangeCount > 0 && plural(data.rangeCount, "key range");
  return html`
    <div class="level">
      <${Status} data=${data} error=${error} />
      ${data?.items.length === 0 && !ranges && html`<p class="empty">No keys</p>`}
      <ul>${data?.items.map(rowOf)}</ul>
      ${
        data?.revealed?.length > 0 &&
        html`<p class="hint">On another page:</p><ul>${data.revealed.map(rowOf)}</ul>`
      }
      ${ranges && html`<p class="hint">You can also read ${ranges}: see the Users tab.</p>`}
      <${Pager} label=${keyLabel(prefix) || "the top level"} ...${pager} />
    </div>
  `;
}

function setOpen(name, isOpen) {
  if (isOpen) state.openFolders.add(name);
  else state.openFolders.delete(name);
  change();
}

/** Returns the ref of a row, which scrolls into view when the row becomes the selected one. */
function useReveal(isSelected) {
  const row = useRef(null);
  useLayoutEffect(() => {
    if (isSelected) row.current.scrollIntoView({ block: "nearest" });
  }, [isSelected]);
  return row;
}

function FolderRow({ name, text }) {
  const { prefix, revision } = state.route;
  const row = useReveal(prefix === name);
  const isOpen = state.openFolders.has(name);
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
        tabindex="-1" ref=${row}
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
  const row = useReveal(selected === name);
  return html`
    <li>
      <a class="row leaf" href=${keysHash({ [kind]: name, revision })} title=${keyLabel(name)}
        tabindex="-1" ref=${row} aria-current=${selected === name ? "true" : null}>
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
