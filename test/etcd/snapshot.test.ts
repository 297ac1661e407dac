/** A snapshot whose client leaves: the node goes on (B8). */
import { once } from "node:events";
import { expect, onTestFinished, test } from "vitest";
import { Maintenance } from "../../src/etcd/proto/etcd_pb.ts";
import { eventually } from "../support/eventually.ts";
import { linearizable, putOf, within } from "../service/lab.ts";
import { startEtcdSite } from "./etcd-site.ts";
import { methodOf, RpcStream } from "./rpc-client.ts";

test("a client may cancel a snapshot that waits for it to read", async () => {
  const site = await startEtcdSite();
  onTestFinished(() => site.close());
  const { service } = site;
  // Larger values are sent in parts, for which the state is not looked at again.
  const puts = Array.from({ length: 100 }, (_, at) => putOf(`${at}`, "v".repeat(30_000)));
  await Promise.all(puts.map((put) => service.write(put, within(60_000))));
  // A client can have two backups, so it gets the next one only when the snapshot is released.
  const begin = () => service.backups.begin({ ...linearizable(60_000), client: "127.0.0.1" });
  const other = await begin();
  const { stream } = new RpcStream(site.session(), methodOf(Maintenance.method.snapshot)).send({});
  await once(stream.end().pause(), "response");
  await expect(begin()).rejects.toMatchObject({ code: "OVERLOADED" });
  stream.destroy();
  (await eventually(begin)).release();
  other.release();
  expect(site.fatal.mock.calls.splice(0)).toEqual([]);
});
