/** The views of a value: a Kubernetes object, foldable JSON, text and hex. */
import { html, useMemo, useState } from "./html.js";
import { hexDump, hexOf, decodeUtf8 } from "./bytes.js";
import { revealContext, revealInvisible } from "./exact-text.js";
import { useSlice } from "./hooks.js";
import { jsonTree } from "./json-tree.js";
import { kubernetesObject } from "./kubernetes.js";
import { Facts, Pager } from "./components.js";
import { excerpt } from "./value-diff.js";

const TEXT_PAGE = 100_000;
const HEX_PAGE = 4_096;
const JSON_PAGE = 100;
const OPEN_DEPTH = 3;
/** Larger objects and arrays start folded, except at the top. */
const OPEN_ENTRIES_MAX = 20;
const PREVIEW_CHARS = 120;
/** The types of JSON scalars other than numbers, by their first character. */
const TYPES = { '"': "string", t: "boolean", f: "boolean", n: "null" };

/** Returns a one-line preview of a value, for tables. */
export function previewOf({ value }) {
  const kind = kubernetesObject(value)?.kind;
  if (kind !== undefined) return html`<span class="badge">${revealInvisible(kind)}</span>`;
  const text = decodeUtf8(value);
  if (text === null) return `${hexOf(value.slice(0, 8))}${value.length > 8 ? " …" : ""}`;
  return revealContext(excerpt(text, "", PREVIEW_CHARS).replace(/(?:[ \t]|\r?\n)+/g, " "));
}

/** The views that fit a value, the best one first: `{ name, title, show }`. */
export function useViews(value) {
  return useMemo(() => {
    const object = kubernetesObject(value);
    const text = decodeUtf8(value);
    const tree = text === null ? undefined : jsonTree(text);
    const views = [
      object && ["kubernetes", "Kubernetes", () => html`<${Kubernetes} ...${object} />`],
      tree && ["json", "JSON", () => html`<div class="value json"><${Json} node=${tree} /></div>`],
      text !== null && ["text", "Text", () => html`<${Text} text=${text} />`],
      ["hex", "Hex", () => html`<${Hex} value=${value} />`],
    ];
    return views.filter(Boolean).map(([name, title, show]) => ({ name, title, show }));
  }, [value]);
}

const EMPTY = "The value is empty.";

function Text({ text }) {
  const { shown, pager } = useSlice(text, TEXT_PAGE);
  const content = useMemo(() => revealInvisible(shown), [shown]);
  if (text === "") return html`<p class="empty">${EMPTY}</p>`;
  return html`<pre class="value" tabindex="0">${content}</pre>
  <${Pager} label="text" ...${pager} />`;
}

function Hex({ value }) {
  const { shown, offset, pager } = useSlice(value, HEX_PAGE);
  const dump = useMemo(() => hexDump(shown, offset).join("\n"), [shown, offset]);
  if (value === "") return html`<p class="empty">${EMPTY}</p>`;
  return html`<pre class="value hex" tabindex="0">${dump}</pre>
  <${Pager} label="bytes" ...${pager} />`;
}

function Json({ name, node, depth = 0 }) {
  const label = name !== undefined && html`<span class="name">${revealInvisible(name)}</span>`;
  if (typeof node === "string") {
    const type = TYPES[node[0]] ?? "numeral";
    return html`<div>${label}<span class=${type}>${revealInvisible(node)}</span></div>`;
  }
  if (node.entries.length === 0) return html`<div>${label}${node.brackets}</div>`;
  return html`<${Branch} label=${label} node=${node} depth=${depth} />`;
}

function Branch({ label, node: { brackets, entries }, depth }) {
  const startsOpen = depth === 0 || (depth < OPEN_DEPTH && entries.length <= OPEN_ENTRIES_MAX);
  const [isOpen, setOpen] = useState(startsOpen);
  const { shown, offset, pager } = useSlice(entries, JSON_PAGE);
  return html`
    <details open=${isOpen} onToggle=${({ target }) => setOpen(target.open)}>
      <summary>
        ${label}<span class="size">${brackets[0]} ${entries.length} ${brackets[1]}</span>
      </summary>
      ${
        isOpen &&
        shown.map(([name, node], at) => {
          return html`<${Json} key=${offset + at} name=${name} node=${node} depth=${depth + 1} />`;
        })
      }
      <${Pager} label="entries" ...${pager} />
    </details>
  `;
}

function Kubernetes({ kind, fields, labels, annotations }) {
  const list = (pairs) => {
    const facts = pairs.map((pair) => pair.map((text) => revealInvisible(text)));
    return html`<${Facts} kind="pairs" facts=${facts} />`;
  };
  return html`
    <div class="kubernetes">
      <h3><span class="badge">${revealInvisible(kind)}</span></h3>
      ${list(fields)}
      ${labels.length > 0 && html`<h3>Labels</h3>${list(labels)}`}
      ${annotations.length > 0 && html`<h3>Annotations</h3>${list(annotations)}`}
    </div>
  `;
}
