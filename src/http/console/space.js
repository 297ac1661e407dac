/** The children of a prefix as bars of live and history bytes, inside their quotas. */
import { html, useLayoutEffect, useRef } from "./html.js";
import { request } from "./api.js";
import { decodeField, keyLabel } from "./bytes.js";
import { Card, Facts, Legend, Pager, Status } from "./components.js";
import { bytes, count, percent, plural } from "./format.js";
import { periodically, useRead, useSlice } from "./hooks.js";
import { readableKeys } from "./key-api.js";
import { Breadcrumbs } from "./pane-header.js";
import { quotaOf, toneOf } from "./quota-rules.js";
import { apiPath, keysHash, usageHash } from "./routes.js";
import { state } from "./store.js";

/** Measuring the history visits every old version, so it is repeated rarely. */
export const SPACE_PERIOD_MS = 10_000;
const PAGE = 8;
/** A top-level prefix without a quota is split up if it has this share of all bytes. */
const DOMINANT_SHARE = 0.9;
/** The bars shrink by at most this factor to make room for a quota. */
const SCALE_STRETCH_MAX = 2;

const totalOf = (usage) => usage.bytes + usage.history_bytes;

async function readChildren(prefix, signal) {
  const query = { prefix: btoa(prefix), key_encoding: "base64", consistency: "stale" };
  const usage = await request(apiPath("/v1/usage", query), { signal });
  const children = usage.children.map((child) => {
    return { ...child, prefix: decodeField(child.prefix, child.key_encoding), isKey: child.is_key };
  });
  return { ...usage, children };
}

async function readUsage(prefix, quotas, signal) {
  const usage = await readChildren(prefix, signal);
  const isDominant = (child) => {
    const canSplit = !child.isKey && quotaOf(child, quotas) === null;
    return canSplit && totalOf(child) >= DOMINANT_SHARE * totalOf(usage);
  };
  const dominant = prefix === "" ? usage.children.find(isDominant) : undefined;
  const inner = dominant && (await readChildren(dominant.prefix, signal));
  // A prefix that holds mostly single keys says more than a list of them.
  const folders = inner?.children.filter(({ isKey }) => !isKey) ?? [];
  if (inner && folders.reduce((sum, one) => sum + totalOf(one), 0) > totalOf(inner) / 2) {
    usage.children = [...usage.children.filter((child) => child !== dominant), ...inner.children];
    usage.omitted += inner.omitted;
  }
  usage.children.sort((a, b) => totalOf(b) - totalOf(a));
  return usage;
}

export function Space({ quotas }) {
  const prefix = state.route.prefix ?? "";
  const read = (signal) => readUsage(prefix, quotas, signal);
  const { data, error } = useRead(
    read,
    prefix,
    `${periodically(SPACE_PERIOD_MS)} ${quotas.length}`,
  );
  const heading = useRef(null);
  const shownPrefix = useRef(prefix);
  // The link that had the focus is gone after a move to another prefix.
  useLayoutEffect(() => {
    if (shownPrefix.current !== prefix) heading.current.focus();
    shownPrefix.current = prefix;
  }, [prefix]);
  const actions = html`<a class="button" href=${keysHash({ prefix })}>Show keys</a>`;
  return html`
    <${Card} title="Space" actions=${actions} kind="space">
      <h1 class="path" tabindex="-1" ref=${heading}>
        <${Breadcrumbs} name=${prefix} hashOf=${usageHash} />
      </h1>
      ${
        error?.code === "PERMISSION_DENIED"
          ? html`<${Readable} />`
          : html`<${Status} data=${data} error=${error} />`
      }
      ${data && html`<${Children} key=${prefix} usage=${{ ...data, prefix }} quotas=${quotas} />`}
    <//>
  `;
}

function Readable() {
  const { data } = useRead(readableKeys, [], state.refreshes);
  const folders = data?.items.filter(({ isFolder }) => isFolder) ?? [];
  return html`
    <p class="empty">
      You cannot read all keys here.${folders.length > 0 && " Choose one of your prefixes:"}
    </p>
    <p class="chips">
      ${folders.map(({ key }) => html`<a class="key" href=${usageHash(key)}>${keyLabel(key)}</a>`)}
    </p>
  `;
}

function limitText({ limit, unit }) {
  return unit === "keys" ? plural(limit, "key") : bytes(limit);
}

function Children({ usage, quotas }) {
  const children = usage.children.map((child) => ({ ...child, quota: quotaOf(child, quotas) }));
  const { shown, pager } = useSlice(children, PAGE);
  if (children.length === 0) return html`<p class="empty">There are no keys here.</p>`;
  const largest = Math.max(1, ...children.flatMap((one) => [one.bytes, one.history_bytes]));
  const limits = children.map(({ quota }) => quota?.maxBytes ?? Infinity);
  const scale = Math.max(largest, ...limits.filter((one) => one <= SCALE_STRETCH_MAX * largest));
  const own = quotaOf(usage, quotas);
  const ownText = own && `${percent(own.share)} of ${limitText(own)}`;
  const facts = [
    ["Live", bytes(usage.bytes)],
    ["History", bytes(usage.history_bytes)],
    ["Keys", count(usage.keys)],
    own && ["Quota", html`<span class="share ${toneOf(own.share)}">${ownText}</span>`],
  ];
  const hasQuota = children.some(({ quota }) => quota !== null);
  const kinds = { live: "Live", history: "History" };
  if (limits.some(Number.isFinite)) kinds.limit = "Quota";
  return html`
    <div class="toolbar">
      <${Facts} facts=${facts} />
      <${Legend} kinds=${kinds} />
    </div>
    <ol class="bars ${hasQuota ? "with-quotas" : ""}">
      ${shown.map((child) => {
        return html`<${Child} key=${child.isKey + child.prefix} child=${child} scale=${scale}
          from=${usage.prefix} />`;
      })}
    </ol>
    ${
      usage.omitted > 0 &&
      html`<p class="hint">The totals include ${count(usage.omitted)} more, which are smaller.</p>`
    }
    <${Pager} label="prefixes" ...${pager} />
  `;
}

function Child({ child, scale, from }) {
  const { prefix, isKey, quota } = child;
  const width = (size) => ({ width: `${Math.min(100, (100 * size) / scale)}%` });
  const bar = (kind, size) => size > 0 && html`<span class=${kind} style=${width(size)}></span>`;
  const hasLimit = quota !== null && Number.isFinite(quota.maxBytes);
  return html`
    <li>
      <a class="bar-row ${toneOf(quota?.share ?? 0)}"
        href=${isKey ? keysHash({ key: prefix }) : usageHash(prefix)}>
        <span class="label">
          <span class="key">${keyLabel(prefix.slice(from.length) || prefix)}</span>
          <small>${isKey && child.keys === 0 ? "deleted" : plural(child.keys, "key")}</small>
        </span>
        <span class="bar stacked" aria-hidden="true">
          ${
            hasLimit &&
            html`<span class="limit ${quota.maxBytes > scale ? "open" : ""}"
              style=${width(quota.maxBytes)}></span>`
          }
          ${bar("live", child.bytes)}${bar("history", child.history_bytes)}
        </span>
        <span class="amount">
          ${bytes(child.bytes)}<small>${bytes(child.history_bytes)} history</small>
        </span>
        ${
          quota !== null &&
          html`<span class="amount share">
            ${percent(quota.share)}<small>of ${limitText(quota)}</small>
          </span>`
        }
      </a>
    </li>
  `;
}
