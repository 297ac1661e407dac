/** The card of the lists of users, roles and tokens. */
import { html } from "./html.js";
import { count } from "./format.js";
import { useSlice } from "./hooks.js";
import { Card, EditButton, Pager, Table } from "./components.js";

const PAGE = 10;

export function ListCard({ noun, columns, rows, onCreate }) {
  const { shown, pager } = useSlice(rows, PAGE);
  const title = `${noun[0].toUpperCase()}${noun.slice(1)}s`;
  const actions = onCreate && html`<${EditButton} onClick=${onCreate}>New ${noun}<//>`;
  return html`
    <${Card} title=${title} note=${count(rows.length)} actions=${actions}>
      ${
        rows.length === 0
          ? html`<p class="empty">There are no ${noun}s.</p>`
          : html`<${Table} columns=${columns} rows=${shown}
            keyOf=${({ id, name }) => id ?? name} />`
      }
      <${Pager} label="${noun}s" ...${pager} />
    <//>
  `;
}
