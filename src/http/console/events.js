/** Cluster events, such as elections and failures. */
import { html } from "./html.js";
import { useSlice } from "./hooks.js";
import { Card, Pager } from "./components.js";
import { Time } from "./revision-times.js";
import { state } from "./store.js";

const PAGE = 7;
const NEW_MS = 8_000;

export function Events() {
  const { shown, pager } = useSlice(state.events, PAGE);
  return html`
    <${Card} title="Events" kind="events">
      ${
        shown.length === 0 &&
        html`<p class="empty">Elections, failures and backups appear here.</p>`
      }
      <ol>
        ${shown.map(({ id, time, text }) => {
          return html`
            <li key=${id} class=${Date.now() - new Date(time) < NEW_MS ? "new" : ""}>
              <${Time} at=${time} /><span>${text}</span>
            </li>
          `;
        })}
      </ol>
      <${Pager} label="events" ...${pager} />
    <//>
  `;
}
