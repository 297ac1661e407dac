/** The busiest prefixes or clients of the last minute, as bars of reads and writes. */
import { html, useState } from "./html.js";
import { request } from "./api.js";
import { decodeField, keyLabel, nameLabel } from "./bytes.js";
import { Card, Legend, Pager, Status } from "./components.js";
import { bytes, count, plural } from "./format.js";
import { periodically, useRead, useSlice } from "./hooks.js";
import { usageHash } from "./routes.js";

const PAGE = 6;
const GROUPS = {
  prefix: { title: "Busiest prefixes", denied: "This needs read permission for all keys." },
  client: { title: "Busiest clients", denied: "Only operators can see the clients." },
};
/** The measures by their field in the API, with the fields of their two parts. */
const MEASURES = {
  requests: { title: "Requests", format: count, parts: ["reads", "writes"] },
  bytes: { title: "Bytes", format: bytes, parts: ["read_bytes", "written_bytes"] },
};

export function Traffic({ by }) {
  const read = (signal) => request(`/v1/top?by=${by}`, { signal });
  const { data, error } = useRead(read, by, periodically());
  const [measure, setMeasure] = useState("requests");
  const rows = (data?.rows ?? []).toSorted((a, b) => b[measure] - a[measure]);
  const { shown, pager } = useSlice(rows, PAGE);
  const actions =
    rows.length > 0 &&
    html`<div class="segments" role="group" aria-label="Measure">
      ${Object.entries(MEASURES).map(([field, { title }]) => {
        return html`<button aria-pressed=${String(field === measure)}
          onClick=${() => setMeasure(field)}>${title}</button>`;
      })}
    </div>`;
  return html`
    <${Card} title=${GROUPS[by].title} note="last minute" actions=${actions} kind="traffic">
      <${Status} data=${data} error=${error} denied=${GROUPS[by].denied} />
      ${data?.rows.length === 0 && html`<p class="empty">There were no requests.</p>`}
      <ol class="bars">
        ${shown.map((row) => {
          return html`<${Row} key=${JSON.stringify([row.prefix, row.client, row.user])} row=${row}
            measure=${measure} scale=${Math.max(1, rows[0][measure])} />`;
        })}
      </ol>
      ${
        data?.missing.length > 0 &&
        html`<p class="hint">The requests to ${data.missing.join(", ")} are missing.</p>`
      }
      ${
        rows.length > 0 &&
        html`<div class="toolbar">
          <${Legend} kinds=${{ reads: "Reads", writes: "Writes" }} />
          <${Pager} label=${GROUPS[by].title.toLowerCase()} ...${pager} />
        </div>`
      }
    <//>
  `;
}

function Row({ row, measure, scale }) {
  const { format, parts } = MEASURES[measure];
  const prefix = row.prefix ? decodeField(row.prefix, row.key_encoding) : null;
  const name = prefix === null ? row.client : keyLabel(prefix);
  const Tag = prefix === null ? "div" : "a";
  const details = [
    `${plural(row.reads, "read")} (${bytes(row.read_bytes)})`,
    `${plural(row.writes, "write")} (${bytes(row.written_bytes)})`,
  ].join(", ");
  return html`
    <li>
      <${Tag} class="bar-row" href=${prefix && usageHash(prefix)} title=${details}>
        <span class="label">
          ${name ? html`<span class="key">${name}</span>` : "All others"}
          ${row.user !== undefined && html`<small>${nameLabel(row.user)}</small>`}
        </span>
        <span class="bar" role="img" aria-label=${details}>
          ${["reads", "writes"].map((kind, at) => {
            const width = `${(100 * row[parts[at]]) / scale}%`;
            return row[parts[at]] > 0 && html`<span class=${kind} style=${{ width }}></span>`;
          })}
        </span>
        <span class="amount">${format(row[measure])}</span>
      <//>
    </li>
  `;
}
