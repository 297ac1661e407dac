/** Transactions up to the length that `--max-txn-ops` allows. */
import { expect, onTestFinished, test } from "vitest";
import { KV } from "../../../src/etcd/proto/etcd_pb.ts";
import { startEtcdSite } from "./etcd-site.ts";
import { RpcClient } from "./rpc-client.ts";

const TOO_MANY = { code: 3, message: "etcdserver: too many operations in txn request" };

async function start(maxTxnOps: number, options = {}) {
  const site = await startEtcdSite(options, { isEtcd: true, maxTxnOps });
  const client = new RpcClient(site.url);
  onTestFinished(async () => {
    client.close();
    await site.close();
  });
  /** Creates keys that must not exist yet. */
  const create = (count: number) => {
    const keys = Array.from({ length: count }, (_, at) => Buffer.from(`${count}/${at}`));
    return client.call(KV.method.txn, {
      compare: keys.map((key) => ({ key, targetUnion: { case: "version", value: 0n } })),
      success: keys.map((key) => ({ request: { case: "requestPut", value: { key, value: key } } })),
    });
  };
  return { client, create };
}

test("a transaction with --max-txn-ops operations is applied in one revision", async () => {
  const { client, create } = await start(10_000);
  expect(await create(10_001)).toMatchObject(TOO_MANY);
  expect(await create(10_000)).toMatchObject({ succeeded: true, header: { revision: 2n } });
  const all = { key: Buffer.from("1"), rangeEnd: Buffer.from("2"), countOnly: true };
  expect(await client.call(KV.method.range, all)).toMatchObject({ count: 10_000n });
});

test("--max-txn-ops can be set below its default", async () => {
  const { create } = await start(2);
  expect(await create(2)).toMatchObject({ succeeded: true });
  expect(await create(3)).toMatchObject(TOO_MANY);
});
