/**
 * Finds how long the keys of an export have left. It lists those keys, and not the leases: a user
 * may not see all leases, and the lease of a TTL ends as soon as its key is rewritten.
 */
import { Buffer } from "node:buffer";
import type { Caller } from "../client/transport/caller.ts";
import { buildQueryString, type EntryJson } from "../client/values.ts";
import type { GatewayKey } from "./gateway/etcd-gateway.ts";
import { CommandError, EXIT } from "./exit.ts";

/** Consecutive keys with a prefix at a revision, at most as many as a page of a list holds. */
export interface ExportPage {
  readonly prefix: string;
  readonly revision: number;
  readonly keys: readonly GatewayKey[];
}

/**
 * Returns the milliseconds by key, in base64. It has no entry for a key that never expires, or
 * whose time has ended. Rejects with CommandError or QuorateError.
 */
export async function remainingTtls(
  caller: Caller,
  { prefix, revision, keys }: ExportPage,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, number>> {
  const hasLease = ({ lease }: GatewayKey): boolean => lease !== undefined;
  const range = { key_encoding: "base64", prefix: Buffer.from(prefix).toString("base64") };
  const ttls = new Map<string, number>();
  const unread = keys.slice(keys.findIndex(hasLease), keys.findLastIndex(hasLease) + 1);
  for (let [first] = unread; first !== undefined; [first] = unread) {
    const page = { from: first.key, limit: unread.length, keys_only: true };
    const path = `/v1/kv${buildQueryString({ ...range, ...page, revision })}`;
    const call = { kind: "read", method: "GET", path } as const;
    const { items } = await caller.call<{ readonly items: readonly EntryJson[] }>(call, { signal });
    if (items.length === 0) throw changedError();
    for (const { key, key_encoding: encoding, ttl_ms: ttlMs = 0 } of items) {
      const name = Buffer.from(key, encoding).toString("base64");
      if (name !== unread.shift()?.key) throw changedError();
      if (ttlMs > 0) ttls.set(name, ttlMs);
    }
  }
  return ttls;
}

/** After a restore, the same revision can have other keys. */
function changedError(): CommandError {
  return new CommandError("the cluster was restored during the export: run it again", EXIT.failed);
}
