/** Cluster events, such as elections and failures. */
import { html } from "./html.js";
import { timeOfDay } from "./format.js";
import { useSlice } from "./hooks.js";
import { Card, Pager } from "./components.js";
import { state } from "./store.js";

const PAGE = 7;
const NEW_MS = 8_000;
const date = new Intl.DateTimeFormat("en", { month: "short", day: "numeric" });

export function Events() {
  const { shown, pager } = useSlice(state.events, PAGE);
  const today = new Date().toDateString();
  return html`
    <${Card} title="Events" kind="events">
      ${
        shown.length === 0 &&
        html`<p class="empty">Elections, failures and backups appear here.</p>`
      }
      <ol>
        ${shown.map(({ id, time, text }) => {
          const at = new Date(time);
          const day = at.toDateString() === today ? "" : `${date.format(at)} `;
          return html`
            <li key=${id} class=${Date.now() - at < NEW_MS ? "new" : ""}>
              <time datetime=${time}>${day}${timeOfDay(at)}</time><span>${text}</span>
            </li>
          `;
        })}
      </ol>
      <${Pager} label="events" ...${pager} />
    <//>
  `;
}
