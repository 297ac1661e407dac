/**
 * Checks that the result of an undo fits the quotas, before anything is written. The command line
 * and the console share this file.
 */
import { bytesOf } from "../byte-string.ts";
import type { Send, Step, Target } from "./undo.ts";

interface Amount {
  keys: number;
  bytes: number;
}

interface QuotaJson extends Amount {
  readonly prefix: string;
  readonly key_encoding?: "base64";
  readonly each_child: boolean;
  readonly max_bytes: number | null;
  readonly max_keys: number | null;
  readonly used: number;
}

interface ClusterJson {
  readonly free_bytes: number | null;
  readonly counts_history: boolean;
  readonly key_bytes: number;
  readonly lease_bytes: number;
}

/** The net growth of a prefix, and whether any one step grows it. */
interface Growth extends Amount {
  readonly adds: Record<keyof Amount, boolean>;
  /** The size of a child that is a single key, after the undo. */
  readonly keyBytes: number | null;
}

interface Limited {
  readonly quota: QuotaJson;
  /** By the prefix that the limits apply to. */
  readonly growths: Map<string, Growth>;
}

/** What a prefix quota counts for each key, besides its name and value. */
const KEY_BYTES = 128;

/** Resolves to the reason why the steps cannot all be written, or to null if they fit. */
export async function quotaProblem(
  send: Send,
  targets: readonly Target[],
  steps: AsyncIterable<Step> | Iterable<Step>,
): Promise<string | null> {
  const limited = new Map<string, Limited>();
  let cluster: ClusterJson | undefined;
  for (const target of targets) {
    const found = await quotasOn(send, target);
    cluster ??= found?.cluster;
    for (const quota of found?.quotas ?? []) {
      limited.set(JSON.stringify(quota), { quota, growths: new Map() });
    }
  }
  if (cluster === undefined) return null;
  const whole = { bytes: 0, hasPuts: false, hasGrowth: false };
  for await (const step of steps) {
    if (step.action === "skip") continue;
    const bytes = clusterGrowth(step, cluster);
    whole.bytes += bytes;
    whole.hasPuts ||= step.action !== "delete";
    whole.hasGrowth ||= step.action !== "delete" && bytes > 0;
    for (const each of limited.values()) addStep(each, step);
  }
  const { free_bytes: free, counts_history: countsHistory } = cluster;
  if (free === null && whole.hasPuts) return "the cluster has a full disk or a NOSPACE alarm";
  if (free !== null && whole.hasGrowth && whole.bytes > free) {
    const advice = countsHistory ? ", which counts the history until it is compacted" : "";
    return `the result would exceed the cluster's quota by ${whole.bytes - free} bytes${advice}`;
  }
  return prefixProblem(send, limited.values());
}

/** Resolves to null for keys that the user may not read. */
async function quotasOn(send: Send, target: Target) {
  const [name, bytes] = "key" in target ? ["key", target.key] : ["prefix", target.prefix];
  try {
    const path = `/v1/quotas?key_encoding=base64&${name}=${encodeURIComponent(btoa(bytes))}`;
    const found = (await send("GET", path)) as { cluster: ClusterJson; quotas: QuotaJson[] };
    return { ...found, quotas: found.quotas.map((each) => ({ ...each, prefix: prefixOf(each) })) };
  } catch (error) {
    if ((error as { status?: number }).status === 403) return null;
    throw error;
  }
}

function clusterGrowth(step: Step, cluster: ClusterJson): number {
  const { key_bytes: keyBytes, lease_bytes: leaseBytes, counts_history: countsHistory } = cluster;
  const net = step.bytes - step.currentBytes + addedKeys(step) * keyBytes;
  return (countsHistory ? step.bytes + keyBytes : net) + step.addedTtls * leaseBytes;
}

function addedKeys({ action }: Step): number {
  return Number(action === "create") - Number(action === "delete");
}

function addStep({ quota, growths }: Limited, step: Step): void {
  if (!step.key.startsWith(quota.prefix)) return;
  const end = quota.each_child ? step.key.indexOf("/", quota.prefix.length + 1) + 1 : null;
  const scope = end === null ? quota.prefix : step.key.slice(0, end || undefined);
  const keyBytes = end === 0 ? step.bytes + KEY_BYTES : null;
  const adds = { keys: false, bytes: false };
  const growth = growths.get(scope) ?? { keys: 0, bytes: 0, adds, keyBytes };
  const keys = addedKeys(step);
  const added = { keys, bytes: step.bytes - step.currentBytes + keys * KEY_BYTES };
  for (const unit of ["keys", "bytes"] as const) {
    growth[unit] += added[unit];
    growth.adds[unit] ||= added[unit] > 0;
  }
  growths.set(scope, growth);
}

async function prefixProblem(send: Send, all: Iterable<Limited>): Promise<string | null> {
  for (const { quota, growths } of all) {
    for (const [prefix, growth] of growths) {
      for (const unit of ["keys", "bytes"] as const) {
        const limit = quota[`max_${unit}`];
        // No child is fuller than `used`, so most of them need not be measured.
        const mayExceed = limit !== null && quota.used * limit + growth[unit] > limit - 1;
        if (!mayExceed || !growth.adds[unit]) continue;
        const after = (await resultOf(send, quota, [prefix, growth]))[unit];
        if (after <= limit) continue;
        const name = new TextDecoder().decode(Uint8Array.from(prefix, (c) => c.charCodeAt(0)));
        return `"${name}" would have ${after} ${unit}, but its quota is ${limit}`;
      }
    }
  }
  return null;
}

/** The use of a prefix after the undo. */
async function resultOf(
  send: Send,
  quota: QuotaJson,
  [prefix, { keys, bytes, keyBytes }]: readonly [string, Growth],
): Promise<Amount> {
  if (keyBytes !== null) return { keys: 1, bytes: keyBytes };
  const quotas = quota.each_child ? (await quotasOn(send, { prefix }))?.quotas : [quota];
  const use = quotas?.find((each) => each.prefix === prefix && !each.each_child);
  return { keys: keys + (use?.keys ?? 0), bytes: bytes + (use?.bytes ?? 0) };
}

function prefixOf({ prefix, key_encoding: encoding }: QuotaJson): string {
  return bytesOf(prefix, encoding);
}
