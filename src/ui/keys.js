/** The Keys tab: the revision that is shown, the tree, and the selected key or prefix. */
import { html, useState } from "./html.js";
import { request } from "./api.js";
import { periodically, useRead } from "./hooks.js";
import { KeyPane } from "./key-pane.js";
import { PrefixPane } from "./prefix-pane.js";
import { navigate } from "./router.js";
import { keysHash } from "./routes.js";
import { Search } from "./search.js";
import { state } from "./store.js";
import { moveInTree, Tree } from "./tree.js";

export function Keys() {
  const { route, draft } = state;
  const [text, setText] = useState("");
  const wanted = text.trim();
  const isDetail = route.key !== null || draft !== null || route.view !== null;
  return html`
    <${RevisionBar} />
    <div class="card keys ${isDetail ? "detail" : ""}">
      <section class="browser" aria-label="Key browser" onKeyDown=${moveInTree}>
        <input
          type="search"
          id="search"
          placeholder="Search keys"
          aria-label="Search keys"
          autocomplete="off"
          value=${text}
          onInput=${({ target }) => setText(target.value)}
        />
        <div class="tree">
          ${wanted === "" ? html`<${Tree} />` : html`<${Search} key=${wanted} text=${wanted} />`}
        </div>
      </section>
      <section class="pane" aria-label="Selection">
        ${
          route.key === null
            ? html`<${PrefixPane} key=${`prefix ${route.prefix}`} />`
            : html`<${KeyPane} key=${`key ${route.key}`} />`
        }
      </section>
    </div>
  `;
}

function RevisionBar() {
  const { route, overview, minRevision } = state;
  const { data } = useRead((signal) => request("/v1/status", { signal }), [], periodically());
  /** The revision that the user is typing or dragging, before it is applied. */
  const [pending, setPending] = useState(null);
  const newest = Math.max(overview?.store.revision ?? 1, minRevision ?? 1);
  const oldest = Math.min(newest, Math.max(1, data?.compact_revision ?? 1));
  const isPast = route.revision !== null;
  const show = (revision) => {
    setPending(null);
    navigate(keysHash({ ...route, revision, view: revision === null ? null : route.view }));
  };
  const submit = (event) => {
    event.preventDefault();
    if (pending !== null) show(pending.trim() === "" ? null : Number(pending));
  };
  const onInput = ({ target }) => setPending(target.value);
  const slide = ({ target }) => show(Number(target.value) >= newest ? null : Number(target.value));
  return html`
    <form class="revisions ${isPast ? "past" : ""}" onSubmit=${submit}>
      <label for="revision">Revision</label>
      <input id="revision" inputmode="numeric" pattern=" *[1-9][0-9]{0,15} *" autocomplete="off"
        placeholder="Current" value=${pending ?? route.revision ?? ""} onInput=${onInput} />
      <button>Show</button>
      <span class="range">
        <span>${oldest}</span>
        <input type="range" aria-label="Go back in time" min=${oldest} max=${newest}
          value=${pending || route.revision || newest} onInput=${onInput} onChange=${slide} />
        <span>${newest}</span>
      </span>
      ${
        isPast
          ? html`<button type="button" class="main" onClick=${() => show(null)}>
            Back to current
          </button>`
          : html`<span class="hint">Move the slider to browse earlier revisions.</span>`
      }
    </form>
  `;
}
