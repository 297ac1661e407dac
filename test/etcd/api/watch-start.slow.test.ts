/** Where a watch without a start revision begins, at a follower. */
import { expect, onTestFinished, test } from "vitest";
import { Watch } from "../../../src/etcd/proto/etcd_pb.ts";
import { putOf, within } from "../../service/lab.ts";
import { until } from "../../support/until.ts";
import { startEtcdFollower } from "./etcd-site.ts";
import { RpcClient } from "./rpc-client.ts";

const create = (more = {}) => ({
  requestUnion: { case: "createRequest", value: { key: Buffer.from("flag"), ...more } },
});

/** The follower has the acknowledged write `old` in its log, and learns of no commit. */
async function start(electionMs = 600_000) {
  // The election timeout of the service decides how long a new watch may wait.
  const site = await startEtcdFollower({ limits: { electionMs } });
  const client = new RpcClient(site.url);
  onTestFinished(() => site.close());
  onTestFinished(() => client.close());
  const { lab, node } = site;
  const leader = await lab.leader();
  const write = (value) => leader.service.write(putOf("flag", value), within());
  await write("older");
  await until("the follower is current", () => node.store.digest === leader.store.digest);
  // No heartbeat is due while the clock stands still.
  lab.stopClock();
  lab.isLost = ({ type }) => type === "commit";
  const { revision } = await write("old");
  await until("the entry arrives", () => node.core.log.lastIndex === leader.core.log.lastIndex);
  expect(node.store.revision).toBe(revision - 1);
  const stream = client.open(Watch.method.watch);
  const sendAll = async (...requests) => {
    const received = () => site.site.grpc.traffic.received;
    for (const request of requests) {
      const before = received();
      stream.send(request);
      await until("the request arrives", () => received() > before);
    }
  };
  return { lab, node, write, revision, stream, sendAll };
}

const valuesOf = ({ events }) => events.map(({ kv }) => Buffer.from(kv.value).toString());

test("a watch gets no write from before its request, and every write after it", async () => {
  const { lab, write, revision, stream, sendAll } = await start();
  await sendAll(create());
  await write("new");
  lab.resumeClock();
  const header = { revision: BigInt(revision) };
  expect(await stream.response(0)).toMatchObject({ created: true, header });
  expect(valuesOf(await stream.response(1))).toEqual(["new"]);
});

test("the requests behind a waiting watch keep their order", async () => {
  const { lab, write, revision, stream, sendAll } = await start();
  const cancel = { requestUnion: { case: "cancelRequest", value: { watchId: 0n } } };
  await sendAll(create(), cancel, create());
  await write("new");
  lab.resumeClock();
  await until("the event arrives", () =>
    stream.received.some(({ watchId, events }) => watchId === 1n && events.length > 0),
  );
  const header = { revision: BigInt(revision) };
  expect(stream.received).toMatchObject([
    { watchId: 0n, created: true, header },
    { watchId: 0n, canceled: true },
    { watchId: 1n, created: true, header },
    { watchId: 1n },
  ]);
  expect(valuesOf(stream.received[3])).toEqual(["new"]);
});

test("a watch with a start revision does not wait", async () => {
  const { revision, stream } = await start();
  stream.send(create({ startRevision: BigInt(revision) }));
  expect(await stream.response(0)).toMatchObject({ created: true, canceled: false });
});

test("of many watches in a row, only the first waits", async () => {
  const { revision, stream } = await start();
  await stream.send(create({ startRevision: BigInt(revision) })).response(0);
  expect(await stream.send(create()).response(1)).toMatchObject({ watchId: 1n, created: true });
});

test("a watch is created without a quorum, and misses no write", async () => {
  const { lab, node, revision, stream } = await start(1_000);
  lab.cut(node.id);
  const header = { revision: BigInt(revision - 1) };
  expect(await stream.send(create()).response(0)).toMatchObject({ created: true, header });
  lab.heal();
  lab.resumeClock();
  expect(valuesOf(await stream.response(1))).toEqual(["old"]);
});
