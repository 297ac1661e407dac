/** The stream of etcd's `Snapshot` call, and the files that clients make of it. */
import { hash } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { Maintenance } from "../../../src/etcd/proto/etcd_pb.ts";
import { readNewestState } from "../../../src/server/offline/stopped-members.ts";
import { inProcess } from "../../cli/in-process.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { eventually } from "../../support/until.ts";
import { linearizable, putOf, within } from "../../service/lab.ts";
import { startEtcdSite } from "./etcd-site.ts";
import { overGateway, overGrpc, type Transport } from "./fields/transports.ts";
import { methodOf, RpcStream } from "./rpc-client.ts";

/** The last value is larger than a message. */
const VALUES = [1, 40_000, 300_000].map((length) => "v".repeat(length));

async function messagesOf(transport: Transport, values: readonly string[]) {
  const site = await startEtcdSite();
  const { service, url } = site;
  onTestFinished(() => site.close());
  for (const [at, value] of values.entries()) await service.write(putOf(`${at}`, value), within());
  const responses = await transport({ url, method: Maintenance.method.snapshot, requests: [{}] });
  return responses.map(({ blob, remaining_bytes = 0 }) => ({
    blob: Buffer.from(blob, "base64"),
    remaining: Number(remaining_bytes),
  }));
}

test.each([
  ["over gRPC", overGrpc, VALUES],
  ["over the gateway", overGateway, VALUES],
  ["of an empty store", overGrpc, []],
])(
  "a snapshot %s counts down to 0, and then sends its checksum",
  async (_how, transport, values) => {
    const messages = await messagesOf(transport, values);
    const last = messages.pop();
    const database = Buffer.concat(messages.map(({ blob }) => blob));
    let left = database.length;
    for (const { blob, remaining } of messages) {
      expect(blob.length).toBeGreaterThan(0);
      left -= blob.length;
      expect(remaining).toBe(left);
    }
    expect(last).toEqual({ blob: hash("sha256", database, "buffer"), remaining: 0 });
  },
);

test("quorate restore reads a snapshot without its checksum, but no shorter one", async () => {
  const messages = await messagesOf(overGrpc, VALUES);
  const folder = temporaryFolder();
  const restore = (count: number) => {
    const file = join(folder, "saved.db");
    writeFileSync(file, Buffer.concat(messages.slice(0, count).map(({ blob }) => blob)));
    return inProcess(["restore", file, "--name", "n1", "--data-dir", join(folder, `${count}`)]);
  };
  const withoutChecksum = messages.findIndex(({ remaining }) => remaining === 0) + 1;
  for (const count of [withoutChecksum, withoutChecksum + 1]) {
    const { code, stderr } = await restore(count);
    expect(code, stderr).toBe(0);
    const { store } = await readNewestState([join(folder, `${count}`)]);
    expect(VALUES.map((_, at) => Buffer.from(store.get(`${at}`).value).toString())).toEqual(VALUES);
  }
  for (const count of [1, 2, withoutChecksum - 1]) {
    expect(await restore(count)).toMatchObject({
      code: 3,
      stderr: expect.stringMatching(/cut off/),
    });
  }
});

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
