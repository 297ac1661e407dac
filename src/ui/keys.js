/** The tree of keys, and the search in it. */
import { html } from "./lib/preact.js";
import { visible } from "./exact-text.js";
import { count } from "./format.js";
import { Pane } from "./pane.js";
import { search, searchFor } from "./search.js";
import { selectFolder, selection, selectKey } from "./selection.js";
import { state } from "./store.js";
import { closeFolder, folders, mayShowMore, openFolder, showMore } from "./tree.js";

export function Keys() {
  const keys = state.overview?.store.keys;
  return html`
    <section class="card keys">
      <div class="browser" onKeyDown=${move}>
        <h2>Keys <small>${keys === undefined ? "" : count(keys)}</small></h2>
        <input
          type="search"
          id="search"
          placeholder="Search any part of a key"
          aria-label="Search keys"
          value=${search.text}
          onInput=${(event) => searchFor(event.target.value)}
        />
        <div class="tree">
          ${search.found === null ? html`<${Folder} prefix="" />` : html`<${Found} />`}
        </div>
      </div>
      <${Pane} />
    </section>
  `;
}

function Folder({ prefix }) {
  const folder = folders.get(prefix);
  if (folder === undefined) return null;
  const { items, prefixes, hasMore, problem } = folder;
  if (items === null) return html`<p class="hint">${problem ?? "Loading"}</p>`;
  if (items.length + prefixes.length === 0) {
    return html`<p class="empty">${prefix === "" ? "There are no keys yet." : "Empty"}</p>`;
  }
  const rows = [
    ...prefixes.map((name) => ({ name, isFolder: true })),
    ...items.map((item) => ({ name: item.key, item })),
  ].sort((a, b) => (a.name < b.name ? -1 : 1));
  return html`
    <ul>
      ${rows.map(({ name, isFolder, item }) => {
        if (isFolder) return html`<${FolderRow} key=${name} name=${name} from=${prefix} />`;
        const text = visible(name.slice(prefix.length));
        return html`<${KeyRow} key=${name} item=${item} text=${text} />`;
      })}
      ${hasMore && html`<li><${More} folder=${folder} /></li>`}
    </ul>
  `;
}

function FolderRow({ name, from }) {
  const isOpen = folders.has(name);
  const toggle = () => {
    if (!isOpen) openFolder(name);
    else if (selection.prefix === name) return closeFolder(name);
    selectFolder(name);
  };
  return html`
    <li>
      <button
        class="row folder ${selection.prefix === name ? "selected" : ""}"
        aria-expanded=${isOpen}
        data-folder=${name}
        onClick=${toggle}
      >
        <span class="arrow" aria-hidden="true"></span>${visible(name.slice(from.length))}
      </button>
      ${isOpen && html`<${Folder} prefix=${name} />`}
    </li>
  `;
}

function KeyRow({ item, text }) {
  const { key, key_encoding: encoding, isNew, mod_revision: revision } = item;
  const isText = encoding === undefined;
  const name = `row ${selection.key === key ? "selected" : ""}`;
  const select = () => selectKey(key);
  return html`
    <li>
      <button class=${name} disabled=${!isText} title=${key} onClick=${select}>
        <span class="text">${text || "(no name)"}</span>
        ${isNew && html`<span class="changed" key=${revision}>changed</span>`}
      </button>
    </li>
  `;
}

function More({ folder }) {
  if (!mayShowMore(folder)) return html`<p class="hint">There are more: search for them.</p>`;
  return html`<button class="quiet" onClick=${() => showMore(folder)}>More</button>`;
}

function Found() {
  const { found, text, seen, isDone, problem } = search;
  const where = seen > 0 ? ` in ${count(seen)} keys` : "";
  return html`
    <p class="hint" aria-live="polite">
      ${problem ?? `${isDone ? "" : "Searching: "}${count(found.length)} found${where}`}
    </p>
    <ul>
      ${found.map((item) => {
        return html`<${KeyRow} key=${item.key} item=${item} text=${marked(item.key, text)} />`;
      })}
    </ul>
  `;
}

function marked(key, text) {
  const wanted = text.trim();
  const at = key.toLowerCase().indexOf(wanted.toLowerCase());
  if (at === -1) return key;
  const end = at + wanted.length;
  return html`${key.slice(0, at)}<mark>${key.slice(at, end)}</mark>${key.slice(end)}`;
}

/** The arrow keys go through the tree: up and down, right to open, left to close. */
function move(event) {
  const rows = [...event.currentTarget.querySelectorAll("button.row")];
  const at = rows.indexOf(document.activeElement);
  const { folder } = document.activeElement.dataset;
  if (event.key === "ArrowDown") rows[at + 1]?.focus();
  else if (event.key === "ArrowUp") (rows[at - 1] ?? document.getElementById("search")).focus();
  else if (event.key === "ArrowRight" && folder !== undefined) openFolder(folder);
  else if (event.key === "ArrowLeft" && folder !== undefined) closeFolder(folder);
  else return;
  event.preventDefault();
}
