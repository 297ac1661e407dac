/** Small components and browser actions that several views use. */
import { html } from "./html.js";
import { keyLabel } from "./bytes.js";
import { openDialog } from "./dialog.js";
import { duration } from "./format.js";
import { Problem } from "./problem.js";
import { keysHash } from "./routes.js";
import { change, notify, state } from "./store.js";

/** The buttons stay focusable on the first and last page, so keyboard focus is not lost. */
export function Pager({ label, text, isNeeded, onPrevious, onNext }) {
  if (!isNeeded) return null;
  return html`
    <nav class="pager" aria-label="Pages of ${label}">
      <span aria-live="polite">${text}</span>
      <button type="button" aria-disabled=${!onPrevious} onClick=${onPrevious}>Previous</button>
      <button type="button" aria-disabled=${!onNext} onClick=${onNext}>Next</button>
    </nav>
  `;
}

/** Shows a loading indicator or an error. `denied` replaces the error for a missing permission. */
export function Status({ data, error, denied }) {
  if (denied && error?.code === "PERMISSION_DENIED") return html`<p class="empty">${denied}</p>`;
  if (error !== null) return html`<${Problem} error=${error} />`;
  return data === undefined && html`<p class="hint loading">Loading…</p>`;
}

/** `facts` is a list of `[title, content]`. Entries that are false are left out. */
export function Facts({ facts, kind = "facts" }) {
  return html`
    <dl class=${kind}>
      ${facts.filter(Boolean).map(([title, text]) => {
        return html`<div><dt>${title}</dt><dd>${text}</dd></div>`;
      })}
    </dl>
  `;
}

/** `kinds` has the title of each kind of bar, by its CSS class. */
export function Legend({ kinds }) {
  return html`<ul class="legend" aria-hidden="true">
    ${Object.entries(kinds).map(([kind, title]) => html`<li><span class=${kind} />${title}</li>`)}
  </ul>`;
}

export function Card({ title, note, actions, kind = "", children }) {
  return html`
    <section class="card ${kind}" aria-label=${title}>
      <header class="card-head">
        <h2>${title} <small>${note}</small></h2>
        <div class="actions">${actions}</div>
      </header>
      ${children}
    </section>
  `;
}

/**
 * `columns` is a list of `[title, cell, kind]`, where `cell` is a function of the row. The first
 * column is the row's heading. On narrow screens, each row becomes a block with the titles in it.
 */
export function Table({ columns, rows, keyOf, kindOf = () => "" }) {
  const [[, heading], ...others] = columns;
  if (!rows?.length) return null;
  return html`
    <table>
      <thead>
        <tr>
          ${columns.map(([title, , kind]) => {
            const text = title || html`<span class="hidden">Actions</span>`;
            return html`<th scope="col" class=${kind}>${text}</th>`;
          })}
        </tr>
      </thead>
      <tbody>
        ${rows.map((row) => {
          return html`<tr key=${keyOf(row)} class=${kindOf(row)}>
            <th scope="row">${heading(row)}</th>
            ${others.map(([title, cell, kind]) => {
              return html`<td class=${kind} data-title=${title || null}>${cell(row)}</td>`;
            })}
          </tr>`;
        })}
      </tbody>
    </table>
  `;
}

export function KeyLink({ name, revision, from = "", isPrefix = false }) {
  const text = keyLabel(name.slice(from.length) || name);
  const href = keysHash({ [isPrefix ? "prefix" : "key"]: name, revision });
  return html`<a class="key" href=${href}>${text}</a>`;
}

export function timeLeft(expiresAt) {
  return duration(expiresAt - Date.now());
}

/** A button that changes the cluster. While the console is read-only, it asks to enable editing. */
export function EditButton({ onClick, children, ...rest }) {
  const click = () => whenUnlocked(onClick);
  const locked = state.isUnlocked ? {} : { class: "locked", title: "Editing is off" };
  return html`<button type="button" ...${rest} ...${locked} onClick=${click}>${children}</button>`;
}

export function whenUnlocked(action) {
  if (state.isUnlocked) return void action();
  openDialog({
    title: "Enable editing?",
    text: "The console is read-only until you enable editing, to prevent accidental changes.",
    action: "Enable editing",
    run() {
      change({ isUnlocked: true });
      // Let the dialog close first, because closing moves the focus back to the button.
      setTimeout(() => action());
    },
  });
}

export async function copy(text) {
  try {
    await navigator.clipboard.writeText(text);
    notify("Copied to the clipboard");
  } catch {
    // Browsers offer the clipboard only to pages on HTTPS or on the same machine.
    const body = html`<pre class="value secret" tabindex="0">${text}</pre>`;
    openDialog({ title: "Copy this text", body, cancel: "Close" });
  }
}

/** How long to keep a blob URL, which is ample time for the download to start. */
const BLOB_KEPT_MS = 60_000;

export function saveFile(name, blob) {
  const href = URL.createObjectURL(blob);
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), BLOB_KEPT_MS);
}
