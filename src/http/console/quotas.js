/** The cluster's quota and the prefix quotas, as meters. */
import { html } from "./html.js";
import { request } from "./api.js";
import { keyLabel } from "./bytes.js";
import { Card, Pager, Status } from "./components.js";
import { bytes, count, percent, plural } from "./format.js";
import { periodically, useRead, useSlice } from "./hooks.js";
import { toneOf } from "./quota-rules.js";
import { usageHash } from "./routes.js";

const PAGE = 5;

/** `label` names the meter for screen readers. */
function Meter({ label, title, text, share }) {
  return html`
    <div class="meter ${toneOf(share)}">
      <p><span>${title}</span><span>${text} <b>${percent(share)}</b></span></p>
      <div role="meter" aria-label=${label} aria-valuenow=${Math.min(100, Math.floor(100 * share))}>
        <span style=${{ width: `${Math.min(100, 100 * share)}%` }}></span>
      </div>
    </div>
  `;
}

export function ClusterQuota({ title }) {
  const { data } = useRead((signal) => request("/v1/status", { signal }), [], periodically());
  if (data === undefined) return null;
  const { used, quota, disk_low: isDiskLow } = data.space;
  return html`
    ${
      quota !== null &&
      html`<${Meter} label="Quota of the cluster" title=${title}
        text="${bytes(used)} of ${bytes(quota)}" share=${quota === 0 ? 1 : used / quota} />`
    }
    ${isDiskLow && html`<p class="problem">The disk of a member is nearly full.</p>`}
  `;
}

export function QuotaList({ data, error }) {
  const fullestFirst = (data ?? []).toSorted((a, b) => b.used - a.used);
  const { shown, pager } = useSlice(fullestFirst, PAGE);
  return html`
    <${Card} title="Quotas" kind="quotas">
      <${ClusterQuota} title="Whole cluster" />
      ${shown.map((one) => html`<${PrefixQuota} key=${one.each_child + one.prefix} ...${one} />`)}
      <${Status} data=${data} error=${error} denied="Only operators can see prefix quotas." />
      ${
        data?.length === 0 &&
        html`<p class="empty">To limit a prefix, use <code>quorate quota set</code>.</p>`
      }
      <${Pager} label="quotas" ...${pager} />
    <//>
  `;
}

function PrefixQuota({ prefix, each_child: isPerChild, fullest, used, ...use }) {
  const name = keyLabel(prefix) || "All keys";
  const child = fullest && `, fullest: ${keyLabel(fullest.prefix.slice(prefix.length))}`;
  const title = html`<a class="key" href=${usageHash(prefix)}>${name}</a>
    ${isPerChild && html` <small>each child${child}</small>`}`;
  const limits = [
    use.max_bytes !== null && `${bytes(use.bytes)} of ${bytes(use.max_bytes)}`,
    use.max_keys !== null && `${count(use.keys)} of ${plural(use.max_keys, "key")}`,
  ];
  return html`<${Meter} label="Quota of ${name}" title=${title}
    text=${limits.filter(Boolean).join(", ")} share=${used} />`;
}
