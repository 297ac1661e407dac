/**
 * Copies keys, values and leases with ordinary requests to the JSON gateways of both sides. This is
 * for imports that cannot take a snapshot: by a user without the role root, or through a proxy
 * without HTTP/2. Revisions, versions and users are not copied.
 */
import type { Abortable } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import type { Endpoint } from "../../client/transport/endpoint.ts";
import { quoteName } from "../../etcd/files/limit-violations.ts";
import {
  EtcdGateway,
  type GatewayKey,
  createGatewayClient,
  keyAfter,
  type KeyRange,
  type KeysPage,
  gatewayPrefixRange,
  type WatchMessage,
} from "../gateway/etcd-gateway.ts";
import { CommandError, EXIT } from "../exit.ts";
import type { Session } from "../session.ts";
import { pluralize } from "../output/units.ts";
import { compareKeys } from "./compare.ts";
import { refuseLeaseOfOthers } from "./foreign-data.ts";

/** The maximum number of keys in a range response, and in a transaction. */
const PAGE = 10_000;
const KEYS_PER_TXN = 100;
const RECONNECT_MS = 500;
/** Once both sides have responded, a request may take this long, as etcd sorts all keys for it. */
const TIMEOUT_MIN_MS = 60_000;
/** The maximum base64 size of a transaction. Servers accept requests of up to 1.5 MiB. */
const TXN_CHARS_MAX = 1_000_000;

export interface GatewayCopyOptions {
  readonly endpoints: readonly Endpoint[];
  readonly prefix: string;
  readonly follows: boolean;
}

interface CopyContext {
  readonly from: EtcdGateway;
  readonly to: EtcdGateway;
  readonly prefix: string;
  readonly range: KeyRange;
  /** The IDs that `checkLease` has accepted. */
  readonly checkedLeases: Set<string>;
}

interface GatewayLease {
  readonly TTL?: string;
  readonly grantedTTL?: string;
  readonly keys?: readonly string[];
}

/** Whether both gateways let this client read the prefix. */
export async function canCopyViaGateway(
  session: Session,
  options: GatewayCopyOptions,
): Promise<boolean> {
  const { from, to, range } = contextOf(session, options);
  const { timeoutMs } = session.access;
  return (await from.canRead(range, timeoutMs)) && (await to.canRead(range, timeoutMs));
}

/** Rejects with CommandError. */
export async function copyViaGateway(
  session: Session,
  options: GatewayCopyOptions,
  signal: AbortSignal,
): Promise<void> {
  const sides = contextOf(session, options);
  if (options.prefix !== "") {
    for await (const { lease } of keysOf(sides.from, { ...sides.range, keys_only: true })) {
      signal.throwIfAborted();
      if (lease !== undefined) await checkLease(sides, lease, { signal });
    }
  }
  const revision = await copyKeys(sides, session, signal);
  signal.throwIfAborted();
  if (options.follows) {
    session.warn(`following from revision ${revision}; Ctrl-C stops and compares both sides`);
    await follow(sides, revision, { warn: session.warn, signal });
  }
  return compare(sides, session);
}

function contextOf({ access }: Session, { endpoints, prefix }: GatewayCopyOptions): CopyContext {
  const options = { ...access, timeoutMs: Math.max(access.timeoutMs, TIMEOUT_MIN_MS) };
  return {
    from: new EtcdGateway(endpoints, options),
    to: createGatewayClient(options),
    prefix,
    range: gatewayPrefixRange(prefix),
    checkedLeases: new Set(),
  };
}

/** Copies all keys at the current revision, and returns that revision. */
async function copyKeys(
  sides: CopyContext,
  { output, warn }: Session,
  signal: AbortSignal,
): Promise<number> {
  const { from, range } = sides;
  const order = { sort_order: "ASCEND", sort_target: "MOD", limit: PAGE };
  let revision = 0;
  let copied = 0;
  for (let next = 0; ; ) {
    const at = revision === 0 ? {} : { revision };
    const request = { ...range, ...order, ...at, min_mod_revision: next };
    const page = await from.call<KeysPage>("kv/range", request, { signal });
    revision ||= Number(page.header.revision);
    // A revision may span pages, so the next page repeats the last revision of this one.
    const { kvs = [] } = page;
    await put(sides, kvs, { signal });
    copied += kvs.length;
    if (page.more !== true) break;
    const last = Number(kvs.at(-1)?.mod_revision);
    next = last === next ? last + 1 : last;
    warn(`${pluralize(copied, "key")} copied`);
  }
  output.print(`copied ${pluralize(copied, "key")} of revision ${revision}`, { copied, revision });
  return revision;
}

/** Puts the keys in their order, in transactions. Their leases are granted first. */
async function put(
  sides: CopyContext,
  kvs: readonly GatewayKey[],
  options: Abortable = {},
): Promise<void> {
  let success: unknown[] = [];
  let chars = 0;
  const send = async () => {
    if (success.length > 0) await sides.to.call("kv/txn", { success }, options);
    success = [];
    chars = 0;
  };
  const granted = new Set<string>();
  for (const { key, value = "", lease } of kvs) {
    if (lease !== undefined && !granted.has(lease)) {
      granted.add(lease);
      await checkLease(sides, lease, options);
      await grant(sides, lease, options);
    }
    const size = key.length + value.length;
    if (success.length === KEYS_PER_TXN || chars + size > TXN_CHARS_MAX) await send();
    success.push({ request_put: { key, value, ...(lease !== undefined && { lease }) } });
    chars += size;
  }
  await send();
}

/** Rejects with CommandError if the ID belongs to other keys of the target. */
async function checkLease(sides: CopyContext, id: string, options: Abortable): Promise<void> {
  const { from, to, prefix, checkedLeases } = sides;
  if (prefix === "" || checkedLeases.has(id)) return;
  const keysIn = async (gateway: EtcdGateway): Promise<string[]> => {
    const request = { ID: id, keys: true };
    const { keys = [] } = await gateway.call<GatewayLease>("lease/timetolive", request, options);
    return keys.map((key) => atob(key));
  };
  const readKeysInEtcd = () => keysIn(from);
  await refuseLeaseOfOthers(prefix, { id, keys: await keysIn(to), readKeysInEtcd });
  checkedLeases.add(id);
}

/** Grants a lease with the same ID and TTL in the target, unless it already exists. */
async function grant({ from, to }: CopyContext, id: string, options: Abortable): Promise<void> {
  const left = await to.call<GatewayLease>("lease/timetolive", { ID: id }, options);
  if (Number(left.TTL ?? 0) > 0) return;
  const old = await from.call<GatewayLease>("lease/timetolive", { ID: id }, options);
  await to.call("lease/grant", { ID: id, TTL: old.grantedTTL ?? "60" }, options);
}

/** Copies changes after this revision, until the signal is aborted. Reports each outage once. */
async function follow(
  sides: CopyContext,
  revision: number,
  { warn, signal }: Pick<Session, "warn"> & { readonly signal: AbortSignal },
): Promise<void> {
  const { from, range } = sides;
  let isDown = false;
  for (let next = revision + 1; !signal.aborted; ) {
    let problem = "the connection was closed";
    try {
      for await (const message of from.watch({ ...range, start_revision: next }, signal)) {
        next = await copyEvents(sides, message, next);
        if (isDown) warn("following etcd again");
        isDown = false;
      }
    } catch (error) {
      if (error instanceof CommandError) throw error;
      problem = error instanceof Error ? error.message : String(error);
    }
    if (signal.aborted) return;
    if (!isDown) warn(`cannot follow etcd, and will retry: ${problem}`);
    isDown = true;
    await sleep(RECONNECT_MS);
  }
}

/** Applies the events of a watch message to the target. Returns the next revision to watch. */
async function copyEvents(
  sides: CopyContext,
  message: WatchMessage,
  next: number,
): Promise<number> {
  if (message.canceled === true) {
    const { compact_revision: compacted, cancel_reason: reason = "" } = message;
    const text =
      compacted === undefined
        ? `etcd has cancelled the watch: ${quoteName(reason)}`
        : `etcd has compacted revision ${compacted}: start the import again`;
    throw new CommandError(text, EXIT.failed);
  }
  const { events = [] } = message;
  for (const { type, kv } of events) {
    if (type === "DELETE") await sides.to.call("kv/deleterange", { key: kv.key });
    else await put(sides, [kv]);
  }
  const last = events.at(-1)?.kv.mod_revision;
  return last === undefined ? next : Number(last) + 1;
}

/** Compares keys and values, in the order of the keys. */
async function compare({ from, to, range }: CopyContext, { output }: Session): Promise<void> {
  const sides = { theirs: keysOf(from, range), own: keysOf(to, range) };
  const { compared, differing, examples } = await compareKeys(sides, (theirs, own) => {
    return theirs.value === own.value ? "same" : "different";
  });
  if (differing > 0) {
    const names = examples.map(quoteName).join(", ");
    const text = `${pluralize(differing, "key differs", "keys differ")}, such as ${names}`;
    throw new CommandError(`${text}: start the import again`, EXIT.failed);
  }
  const same = compared === 1 ? "the only key is" : `all ${compared} keys are`;
  output.print(`${same} the same on both sides`, { compared, differing });
}

/** Yields all keys of a range. Keys are byte strings, and values are base64. */
async function* keysOf(
  gateway: EtcdGateway,
  range: KeyRange & { readonly keys_only?: boolean },
): AsyncGenerator<GatewayKey & { readonly value: string }, void> {
  for (let { key } = range; ; ) {
    const page = await gateway.call<KeysPage>("kv/range", { ...range, key, limit: PAGE });
    const { kvs = [] } = page;
    for (const each of kvs) yield { ...each, key: atob(each.key), value: each.value ?? "" };
    const last = kvs.at(-1);
    if (page.more !== true || last === undefined) return;
    key = keyAfter(last);
  }
}
