/** The Keys tab: the revision that is shown, the tree, and the selected key or prefix. */
import { html, useState } from "./html.js";
import { Editor } from "./editor.js";
import { periodically, useRead } from "./hooks.js";
import { KeyPane } from "./key-pane.js";
import { PrefixPane } from "./prefix-pane.js";
import { reachOf, readHistory } from "./revision-times.js";
import { Search } from "./search.js";
import { state } from "./store.js";
import { TimeBar } from "./time-bar.js";
import { moveInTree, Tree } from "./tree.js";

export function Keys() {
  const { route, draft } = state;
  const [text, setText] = useState("");
  /** Whether Enter was pressed, and the search has not acted on it yet. */
  const [isEntered, setEntered] = useState(false);
  const history = useRead((signal) => readHistory({}, signal), [], periodically()).data;
  const wanted = text.trim();
  const onInput = ({ target }) => {
    setText(target.value);
    setEntered(false);
  };
  const results = html`<${Search} key=${wanted} text=${wanted}
    onEntered=${isEntered ? () => setEntered(false) : null} />`;
  const isDetail = route.key !== null || draft !== null || route.view !== null;
  return html`
    ${(route.revision !== null || state.isTimeBarOpen) && html`<${TimeBar} history=${history} />`}
    <div class="card keys ${isDetail ? "detail" : ""}">
      <section class="browser" aria-label="Key browser" onKeyDown=${moveInTree}>
        <input
          type="search"
          id="search"
          placeholder="Search keys"
          aria-label="Search keys"
          autocomplete="off"
          value=${text}
          onInput=${onInput}
          onKeyDown=${({ key, isComposing }) => key === "Enter" && !isComposing && setEntered(true)}
        />
        <div class="tree">
          ${wanted === "" ? html`<${Tree} />` : results}
        </div>
        ${history && html`<p class="hint reach">History reaches back to ${reachOf(history)}</p>`}
      </section>
      <section class="pane" aria-label="Selection">${paneOf(state)}</section>
    </div>
  `;
}

function paneOf({ route, draft }) {
  if (draft !== null) return html`<${Editor} draft=${draft} />`;
  if (route.key === null) return html`<${PrefixPane} key=${`prefix ${route.prefix}`} />`;
  return html`<${KeyPane} key=${`key ${route.key}`} />`;
}
