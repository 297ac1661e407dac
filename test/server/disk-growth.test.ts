/** The limits of a complete node, in this process, whose file system reports a growing size. */
import fs, { type StatsFs } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { beforeAll, expect, test, vi } from "vitest";
import { Server } from "../integration/behind/servers.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";

const MIB = 1024 * 1024;
const VALUE = "x".repeat(MIB / 2);

let server: Server;

// The node starts on a disk of 16 MiB, which then grows to 256 MiB.
beforeAll(async () => {
  let blocks = 16;
  const statfs = vi.spyOn(fs, "statfsSync").mockImplementation(() => {
    return { bsize: MIB, blocks, bavail: blocks, files: 0, ffree: 0 } as StatsFs;
  });
  syncBuiltinESMExports();
  const [client, peer] = await freePorts(2);
  server = new Server("n1", client, peer);
  server.peerUrl = `http://127.0.0.1:${peer}`;
  await server.start([server], {});
  blocks = 256;
  server.parts.opened.headroom.check();
  return async () => {
    await server.stop();
    statfs.mockRestore();
    syncBuiltinESMExports();
  };
});

async function overwrite({ url }: Server, times: number): Promise<void> {
  const headers = { "content-type": "application/json" };
  const init = { method: "PUT", headers, body: JSON.stringify({ value: VALUE }) };
  for (let left = times; left > 0; left--) {
    expect((await fetch(`${url}/v1/kv/key`, init)).ok).toBe(true);
  }
}

test("the limits of the log follow a disk that grows", async () => {
  const { wal, headroom } = server.parts.opened;
  // The small disk allowed a log of 2 MiB, and needed a snapshot and a segment for each value.
  await overwrite(server, 8);
  expect.soft(server.node.status().snapshotIndex).toBe(0);
  expect.soft(wal.counters().segments).toBe(1);
  expect.soft(headroom.needed).toBeGreaterThan(32 * MIB);
});

test("the limits of the history follow a disk that grows", async () => {
  const { store } = server.parts;
  const compactionDue = vi.spyOn(store, "compactionDue");
  await until("the leader checks the history", () => compactionDue.mock.calls.length > 0);
  const [, retention] = compactionDue.mock.lastCall;
  expect(retention).toMatchObject({ bytesMax: 32 * MIB, scarceBytesMax: 8 * MIB });
});
