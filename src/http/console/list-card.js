/** Components and helpers shared by the lists of users, roles and tokens. */
import { html } from "./html.js";
import { namePath, write } from "./api.js";
import { nameLabel } from "./bytes.js";
import { openDialog } from "./dialog.js";
import { count } from "./format.js";
import { useSlice } from "./hooks.js";
import { Card, EditButton, Pager, Table } from "./components.js";
import { notify } from "./store.js";

const PAGE = 10;
/** The name of the user and of the role that have full access. */
export const ROOT = "root";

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

/** Rejects a name in use, because the API's PUT would overwrite the existing user or role. */
export function mustBeNew(name, existing) {
  if (existing.some((each) => each.name === name)) throw new Error("This name is already in use.");
}

export function askToDelete(noun, name, text) {
  openDialog({
    title: `Delete ${noun} ${nameLabel(name)}?`,
    text,
    action: "Delete",
    isDanger: true,
    async run() {
      await write("DELETE", namePath(`${noun}s`, name));
      notify(`Deleted ${noun} ${nameLabel(name)}`);
    },
  });
}
