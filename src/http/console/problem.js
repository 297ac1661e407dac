/** An error message. */
import { html } from "./html.js";
import { toSentence } from "./format.js";

/** `error` is an Error, a string, or null. With `isOver`, its cause has gone: see `useAction`. */
export function Problem({ error }) {
  if (!error) return null;
  const text = toSentence(error.message ?? error);
  if (error.isOver) return html`<p class="hint" role="status">${text}</p>`;
  return html`<p class="problem" role="alert">${text}</p>`;
}
