/** The heading of a key or a prefix, with links to its folders. */
import { html } from "./html.js";
import { parentFolders, keyLabel } from "./bytes.js";
import { curlCommand } from "./curl.js";
import { copy } from "./components.js";
import { keysHash } from "./routes.js";
import { state } from "./store.js";

export function PaneHead({ note, children }) {
  const { key, prefix, revision } = state.route;
  const hashOf = (folder) => keysHash({ prefix: folder, revision });
  return html`
    <header class="pane-head">
      <div>
        <h1 class="path"><${Breadcrumbs} name=${key ?? prefix} hashOf=${hashOf} /></h1>
        <p class="hint">${note}</p>
      </div>
      <div class="actions">${children}</div>
    </header>
  `;
}

/** A key or prefix, in which each folder links to `hashOf(folder)`. */
export function Breadcrumbs({ name, hashOf }) {
  const folders = parentFolders(name.slice(0, -1));
  const last = name.slice(folders.at(-1)?.length ?? 0);
  return html`
    ${name !== "" && html`<a class="all" href=${hashOf("")}>All keys</a>`}
    ${folders.map((folder, at) => {
      const text = keyLabel(folder.slice(folders[at - 1]?.length ?? 0));
      return html`<a href=${hashOf(folder)}>${text}</a>`;
    })}
    <span>${keyLabel(last) || "All keys"}</span>
  `;
}

export function CopyAsCurl() {
  return html`<button onClick=${() => copy(curlCommand(state))}>Copy as curl</button>`;
}
