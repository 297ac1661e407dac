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
/** A top-level prefix that has this share of all bytes also shows its largest folders. */
const DOMINANT_SHARE = 0.9;
const NESTED_MAX = 5;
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

/** The children keep the order of the API, which `quorate du` shows too. */
async function readUsage(prefix, signal) {
  const usage = await readChildren(prefix, signal);
  const [largest] = usage.children;
  const isDominant =
    largest?.isKey === false && totalOf(largest) >= DOMINANT_SHARE * totalOf(usage);
  if (prefix === "" && isDominant) {
    const { children } = await readChildren(largest.prefix, signal);
    largest.nested = children.slice(0, NESTED_MAX).filter(({ isKey }) => !isKey);
  }
  return usage;
}

export function Space({ quotas }) {
  const prefix = state.route.prefix ?? "";
  const read = (signal) => readUsage(prefix, signal);
  const { data, error } = useRead(read, prefix, periodically(SPACE_PERIOD_MS));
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
  const rowsOf = (child) => {
    const nested = (child.nested ?? []).map((each) => ({ ...each, isNested: true }));
    return [child, ...nested].map((each) => ({ ...each, quota: quotaOf(each, quotas) }));
  };
  const children = usage.children.flatMap(rowsOf);
  const { shown, pager } = useSlice(usage.children, PAGE);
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
      ${shown.flatMap(rowsOf).map((child) => {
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
  const { prefix, isKey, isNested, quota } = child;
  const width = (size) => ({ width: `${Math.min(100, (100 * size) / scale)}%` });
  const bar = (kind, size) => size > 0 && html`<span class=${kind} style=${width(size)}></span>`;
  const hasLimit = quota !== null && Number.isFinite(quota.maxBytes);
  return html`
    <li class=${isNested ? "nested" : ""}>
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
