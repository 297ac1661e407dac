/** The Usage tab: what fills the cluster, and who loads it. */
import { html } from "./html.js";
import { request } from "./api.js";
import { decodeField } from "./bytes.js";
import { periodically, useRead } from "./hooks.js";
import { QuotaList } from "./quotas.js";
import { Space, SPACE_PERIOD_MS } from "./space.js";
import { Traffic } from "./traffic.js";

async function readQuotas(signal) {
  const { quotas } = await request("/v1/quotas?timeout=2s", { signal });
  const prefixOf = ({ prefix, key_encoding: encoding }) => decodeField(prefix, encoding);
  return quotas.map((quota) => ({
    ...quota,
    prefix: prefixOf(quota),
    fullest: quota.fullest && { ...quota.fullest, prefix: prefixOf(quota.fullest) },
  }));
}

export function Usage() {
  const quotas = useRead(readQuotas, [], periodically(SPACE_PERIOD_MS));
  return html`
    <div class="usage">
      <div>
        <${Space} quotas=${quotas.data ?? []} />
        <${QuotaList} ...${quotas} />
      </div>
      <div>
        <${Traffic} by="prefix" />
        <${Traffic} by="client" />
      </div>
    </div>
  `;
}
