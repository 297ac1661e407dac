/** The node survives a client that disconnects during a snapshot. */
import { once } from "node:events";
import { expect, onTestFinished, test } from "vitest";
import { Maintenance } from "../../../src/etcd/proto/etcd_pb.ts";
import { eventually } from "../../support/until.ts";
import { linearizable, putOf, within } from "../../service/lab.ts";
import { startEtcdSite } from "./etcd-site.ts";
import { methodOf, RpcStream } from "./rpc-client.ts";

test("cancelling a stalled snapshot releases it", async () => {
  const site = await startEtcdSite();
  onTestFinished(() => site.close());
  const { service } = site;
  // Larger values would be sent in parts, without reading the state again.
  const puts = Array.from({ length: 100 }, (_, at) => putOf(`${at}`, "v".repeat(30_000)));
  await Promise.all(puts.map((put) => service.write(put, within(60_000))));
  // A client may hold two backups, so a third starts only after the snapshot is released.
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
