/** Nested transactions follow etcd's limit: the longest lists of all levels total at most 128. */
import { expect, onTestFinished, test } from "vitest";
import { KV } from "../../../src/etcd/proto/etcd_pb.ts";
import { startEtcdSite } from "./etcd-site.ts";
import { methodOf, RpcStream } from "./rpc-client.ts";

function nested(length: number) {
  return Array.from({ length: 64 }, (_, outer) => {
    const success = Array.from({ length }, (_, at) => ({
      request: { case: "requestPut", value: { key: Buffer.from(`${outer}/${at}`) } },
    }));
    return { request: { case: "requestTxn", value: { success } } };
  });
}

test("64 nested transactions are applied with 64 puts each, and refused with 65", async () => {
  const site = await startEtcdSite();
  onTestFinished(() => site.close());
  const session = site.session();
  onTestFinished(() => session.destroy());
  const send = (length: number) => {
    const call = new RpcStream(session, methodOf(KV.method.txn), {});
    call.send({ success: nested(length) }).stream.end();
    return call.ended();
  };
  expect(await send(64)).toMatchObject({ code: 0 });
  const message = "etcdserver: too many operations in txn request";
  expect(await send(65)).toMatchObject({ message });
  expect(site.service.revision).toBe(2);
});
