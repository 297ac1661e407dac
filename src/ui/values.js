/** Shows a value: JSON to fold, text as it is, other bytes as numbers. */
import { html } from "./lib/preact.js";
import { indented, jsonTree, visible } from "./exact-text.js";
import { bytes } from "./format.js";

const CHARS_MAX = 100_000;
const BYTES_SHOWN = 512;
const OPEN_DEPTH = 3;
const ENTRIES_MAX = 200;
/** The types of JSON scalars other than numbers, by their first character. */
const TYPES = { '"': "string", t: "boolean", f: "boolean", n: "null" };

/** The object or list that a text is; undefined: it is neither. */
function jsonIn(text) {
  return text.length > CHARS_MAX ? undefined : jsonTree(text);
}

/** The lines of two values. JSON is indented, unless that would hide the only difference. */
function linesOf(items) {
  const trees = items.map(({ value, encoding }) => encoding !== "base64" && jsonIn(value));
  const texts = trees.map((tree) => tree && indented(tree));
  const isJson = texts.every(Boolean) && texts[0] !== texts[1];
  const sides = (isJson ? texts : items.map(({ value }) => value)).map((text) => {
    return visible(text.slice(0, CHARS_MAX)).split("\n");
  });
  // In JSON, a comma at the end only says that another line follows.
  const compared = isJson ? sides.map((all) => all.map((line) => line.replace(/,$/, ""))) : sides;
  return { sides, compared };
}

export function Value({ item: { value, encoding } }) {
  if (encoding === "base64") return html`<${Bytes} value=${value} />`;
  if (value === "") return html`<p class="empty">The value is empty.</p>`;
  const parsed = jsonIn(value);
  if (parsed !== undefined) {
    return html`<div class="value json"><${Part} value=${parsed} depth=${0} /></div>`;
  }
  const isCut = value.length > CHARS_MAX;
  return html`
    <pre class="value">${visible(value.slice(0, CHARS_MAX))}</pre>
    ${isCut && html`<p class="hint">The first ${bytes(CHARS_MAX)} of ${bytes(value.length)}.</p>`}
  `;
}

function Part({ name, value, depth }) {
  const label = name === undefined ? "" : html`<span class="name">${visible(name)}</span>`;
  if (typeof value === "string") {
    const type = TYPES[value[0]] ?? "number";
    return html`<div class="entry">${label}<span class=${type}>${visible(value)}</span></div>`;
  }
  const { brackets, entries } = value;
  const rest = entries.length - ENTRIES_MAX;
  const [open, close] = brackets;
  if (entries.length === 0) return html`<div class="entry">${label}${open}${close}</div>`;
  return html`
    <details open=${depth < OPEN_DEPTH}>
      <summary>${label}<span class="size">${open} ${entries.length} ${close}</span></summary>
      ${entries.slice(0, ENTRIES_MAX).map(([key, each], at) => {
        return html`<${Part} key=${at} name=${key} value=${each} depth=${depth + 1} />`;
      })}
      ${rest > 0 && html`<p class="hint">${rest} more</p>`}
    </details>
  `;
}

function Bytes({ value }) {
  const all = Uint8Array.fromBase64(value);
  const rows = [];
  for (let at = 0; at < Math.min(all.length, BYTES_SHOWN); at += 16) {
    const row = [...all.subarray(at, at + 16)].map((byte) => byte.toString(16).padStart(2, "0"));
    rows.push(`${at.toString(16).padStart(4, "0")}  ${row.join(" ")}`);
  }
  return html`
    <pre class="value">${rows.join("\n")}</pre>
    <p class="hint">${bytes(all.length)} that are no text.</p>
  `;
}

/** Two versions side by side, with the lines marked that only one of them has. */
export function Comparison({ older, newer }) {
  const { sides, compared } = linesOf([older, newer]);
  const common = commonLines(...compared);
  const isCut = sides.some((lines) => lines.join("\n").length >= CHARS_MAX);
  return html`
    <div class="comparison">
      ${[older, newer].map((item, side) => {
        return html`
          <div>
            <h4>Version ${item.version}</h4>
            <pre class="value">${sides[side].map((line, at) => {
              const isOwn = !common[side].has(at);
              const kind = isOwn ? (side === 0 ? "gone" : "added") : "";
              return html`<span class="row ${kind}">${line || " "}</span>`;
            })}</pre>
          </div>
        `;
      })}
    </div>
    ${isCut && html`<p class="hint">Only the first ${bytes(CHARS_MAX)} are compared.</p>`}
  `;
}

const LINES_MAX = 1_000;

/** The places of a longest common subsequence, on both sides. */
function commonLines(a, b) {
  const [all, others] = [a, b].map((lines) => lines.slice(0, LINES_MAX));
  const width = others.length + 1;
  const lengths = new Uint16Array((all.length + 1) * width);
  for (let i = all.length - 1; i >= 0; i -= 1) {
    for (let j = others.length - 1; j >= 0; j -= 1) {
      const at = i * width + j;
      const best = Math.max(lengths[at + width], lengths[at + 1]);
      lengths[at] = all[i] === others[j] ? lengths[at + width + 1] + 1 : best;
    }
  }
  const places = [new Set(), new Set()];
  let [i, j] = [0, 0];
  while (i < all.length && j < others.length) {
    if (all[i] === others[j]) {
      places[0].add(i);
      places[1].add(j);
      i += 1;
      j += 1;
    } else if (lengths[(i + 1) * width + j] >= lengths[i * width + j + 1]) i += 1;
    else j += 1;
  }
  return places;
}
