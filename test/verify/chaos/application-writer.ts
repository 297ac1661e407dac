/** Changes an application's keys in every way in which one revision can change many keys. */
import type { Operation, QuorateClient } from "../../../src/client/index.ts";
import { KV } from "../../../src/etcd/proto/etcd_pb.ts";
import type { EtcdClient } from "./etcd-client.ts";

export const PREFIX = "application/";
/** These change together. All other keys sort between them, so they can be on different pages. */
export const PAIR = [`${PREFIX}a`, `${PREFIX}z`] as const;
export const EXPIRING = `${PREFIX}expiring/`;
const GROUP = `${PREFIX}group/`;
const MANY = `${PREFIX}many/`;
/** More keys than a page has. The events of their deletion exceed a message of 256 KiB. */
const MANY_KEYS = { batches: 9, each: 128, padding: "k".repeat(200) };
/** Three of these exceed a message. */
const LARGE_BYTES = 100_000;
const TTL_MS = 2_000;

/** Makes one kind of change with a unique value. Resolves to a revision that was acknowledged. */
export type Write = (value: string) => Promise<{ readonly revision: number } | null>;

export function putPair(client: QuorateClient, value: string) {
  return client.txn({ success: PAIR.map((key) => ({ put: { key, value } })) });
}

/** The writes by name, in an order in which each deletion finds its keys. */
export function writesOf(client: QuorateClient, etcd: EtcdClient): Record<string, Write> {
  const txn = (success: readonly Operation[]) => client.txn({ success });
  const putLeased = async (value: string) => {
    const lease = await client.leases.grant(TTL_MS);
    const { revision } = await txn(puts(`${EXPIRING}${value}/`, 3, { value, lease: lease.id }));
    return { lease, revision };
  };
  return {
    "many keys": async (value) => {
      const { batches, each, padding } = MANY_KEYS;
      const batch = (_: unknown, at: number) =>
        txn(puts(`${MANY}${padding}/${at}/`, each, { value }));
      return (await Promise.all(Array.from({ length: batches }, batch))).at(-1) ?? null;
    },
    "large values": (value) => txn(puts(GROUP, 4, { value: value.padEnd(LARGE_BYTES) })),
    "mixed operations": () =>
      txn([
        { deletePrefix: { prefix: GROUP } },
        { increment: { key: `${PREFIX}count` } },
        ...PAIR.map((key) => ({ delete: { key } })),
      ]),
    "a lease that expires": putLeased,
    "a revoked lease": async (value) => (await putLeased(value)).lease.revoke(),
    "keys with a TTL": (value) => txn(puts(`${EXPIRING}${value}/`, 3, { value, ttlMs: TTL_MS })),
    "etcd's nested transaction": async (value) => {
      const put = (name: string) => {
        const request = { key: Buffer.from(GROUP + name), value: Buffer.from(value) };
        return { request: { case: "requestPut", value: request } };
      };
      const nested = { request: { case: "requestTxn", value: { success: [put("b"), put("c")] } } };
      return revisionOf(await etcd.send(KV.method.txn, { success: [put("a"), nested] }));
    },
    "etcd's range deletion": async () => {
      const range = { key: Buffer.from(GROUP), rangeEnd: Buffer.from(`${GROUP}~`) };
      return revisionOf(await etcd.send(KV.method.deleteRange, range));
    },
    "a large prefix deletion": () => client.deletePrefix(MANY),
  };
}

function puts(prefix: string, count: number, fields): Operation[] {
  return Array.from({ length: count }, (_, at) => ({ put: { key: prefix + at, ...fields } }));
}

function revisionOf(result) {
  return result.outcome === "ok" ? { revision: Number(result.response.header.revision) } : null;
}
