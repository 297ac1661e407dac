/** The admin routes for backups, hashes and manual snapshots. */
import { connect, type Socket } from "node:net";
import { afterEach, describe, expect, test } from "vitest";
import { BACKUPS_MAX } from "../../src/service/backups.ts";
import { contentOf, isWhole, type Views, watchViews } from "../service/backup-helpers.ts";
import { keyFor, Lab, type LabNode, within } from "../service/lab.ts";
import { errorIn, failureIn, Site, type SiteLimits } from "./site.ts";
import { eventually } from "../support/until.ts";

const BACKUP = "/v1/admin/backup";
const HASH = "/v1/admin/hash";
const MIB = 1024 * 1024;

let site: Site;
let lab: Lab;
let node: LabNode;
let views: Views;

async function start(limits: SiteLimits = {}): Promise<void> {
  ({ site, lab, node } = await Site.singleNode({ limits }));
  views = watchViews(node.store);
}

async function put(key: string, value: string): Promise<number> {
  const reply = await site.send(`/v1/kv/${key}`, { method: "PUT", body: { value } });
  expect(reply.status).toBeLessThan(300);
  return Number(reply.headers["quorate-revision"]);
}

/** Bypasses HTTP, where a running backup may leave no memory for the request body. */
async function putLarge(at: number): Promise<void> {
  const large = { key: keyFor(`large/${at}`), value: new Uint8Array(MIB - 1) };
  const put = { type: "put", ...large, conditions: [], returnPrevious: false } as const;
  await node.service.write(put, within(60_000));
}

/** Stores enough data that a backup does not fit into the socket buffers. */
async function fill(mebibytes: number): Promise<void> {
  for (let at = 0; at < mebibytes; at++) await putLarge(at);
}

/** Requests a backup on a paused socket, which reads nothing until it is resumed. */
async function stalledDownload(): Promise<Socket> {
  const socket = connect(await site.listen(), "127.0.0.1");
  socket.on("error", () => {}); // Ignore connection resets.
  socket.pause();
  socket.write(`GET ${BACKUP} HTTP/1.1\r\nhost: x\r\n\r\n`);
  return socket;
}

afterEach(async () => {
  await site.close();
  await lab.close();
});

describe("a backup", () => {
  test("contains the full state at one revision, which its headers report", async () => {
    await start();
    await put("a", "1");
    await site.send("/v1/kv/b", { method: "PUT", body: { value: "2", ttl: 60 } });
    const request = { method: "POST", headers: { "idempotency-key": "c" }, body: {} } as const;
    const counted = await site.send("/v1/kv/c/increment", request);
    expect(counted.status).toBe(200);
    await put("a", "3");
    await site.send("/v1/admin/compact", { method: "POST", body: { revision: 3 } });
    const { status, headers, bytes } = await site.send(BACKUP);
    expect(status).toBe(200);
    expect(headers).toMatchObject({
      "content-type": "application/octet-stream",
      "content-disposition": 'attachment; filename="quorate-5.backup"',
      "quorate-revision": "5",
      "quorate-store-revision": "5",
      "quorate-consistency": "linearizable",
    });
    const { meta, store } = contentOf(bytes);
    expect(store.digest).toBe(node.store.digest);
    expect([store.revision, store.compactRevision, store.liveKeys]).toEqual([5, 3, 3]);
    const { lease } = node.store.get(keyFor("b")) ?? {};
    expect(store.leases.findIncludingHidden(lease ?? 0)).toEqual(
      node.store.leases.findIncludingHidden(lease ?? 0),
    );
    expect(meta.time).toBeLessThanOrEqual(node.node.status().clusterTime);
    await eventually(() => expect(views).toEqual({ open: 0, most: 1 }));
  });

  test("fails verification if any byte is changed or the end is missing", async () => {
    await start();
    await put("a", "1");
    const { bytes } = await site.send(BACKUP);
    expect(isWhole(bytes)).toBe(true);
    for (let at = 0; at < bytes.length; at++) {
      const damaged = bytes.slice();
      damaged[at] = (damaged[at] ?? 0) ^ 4;
      expect(isWhole(damaged), `byte ${at}`).toBe(false);
      expect(isWhole(bytes.subarray(0, at)), `the first ${at} bytes`).toBe(false);
    }
    expect(isWhole(Uint8Array.of(...bytes, 0))).toBe(false);
  });

  test("is aborted when an unread download retains too much memory", async () => {
    await start({ memoryBytesMax: 24 * MIB });
    await fill(24);
    const socket = await stalledDownload();
    await eventually(() => expect(views.open).toBe(1));
    for (let round = 0; round < 26; round++) await putLarge(0);
    const body = { revision: site.gate.service.revision };
    await site.send("/v1/admin/compact", { method: "POST", body });
    await eventually(() => expect(views.open).toBe(0));
    socket.destroy();
  });

  test("excludes writes made during the download", async () => {
    await start();
    await fill(8);
    const url = `http://127.0.0.1:${await site.listen()}${BACKUP}`;
    const response = await fetch(url);
    const revision = Number(response.headers.get("quorate-revision"));
    await put("later", "1");
    const { store } = contentOf(new Uint8Array(await response.arrayBuffer()));
    expect(store.revision).toBe(revision);
    expect(store.get(keyFor("later"))).toBe(null);
    expect(store.liveKeys).toBe(8);
    expect(views.open).toBe(0);
  });

  test("applies back pressure and yields to the event loop between chunks", async () => {
    await start();
    await fill(24);
    let made = 0;
    let inRound = 0;
    let inRoundMost = 0;
    const freeze = node.store.freeze.bind(node.store);
    node.store.freeze = () => {
      const view = freeze();
      const chunks = function* () {
        const all = view.chunks();
        for (let next = all.next(); next.done !== true; next = all.next()) {
          made += next.value.length;
          inRound += 1;
          inRoundMost = Math.max(inRoundMost, inRound);
          yield next.value;
        }
      };
      return { chunks, release: () => view.release() };
    };
    let isOver = false;
    const beginRound = () => {
      inRound = 0;
      if (!isOver) setImmediate(beginRound);
    };
    beginRound();
    const connection = await stalledDownload();
    let before = -1;
    await eventually(() => {
      const stands = made === before && made > 0;
      before = made;
      expect(stands).toBe(true);
    });
    // Only the socket and stream buffers have been filled.
    expect(made).toBeLessThan(16 * MIB);
    expect(views.open).toBe(1);
    connection.resume();
    await eventually(() => expect(views.open).toBe(0));
    isOver = true;
    expect(made).toBeGreaterThan(24 * MIB);
    // The event loop runs between chunks, so one iteration sees at most two of them.
    expect(inRoundMost).toBeLessThanOrEqual(2);
    connection.destroy();
  });

  test("is aborted and releases its view when the client disconnects", async () => {
    await start();
    await fill(24);
    const connection = await stalledDownload();
    await eventually(() => expect(views.open).toBe(1));
    connection.destroy();
    await eventually(() => expect(views.open).toBe(0));
    expect((await site.send("/livez")).status).toBe(200);
  });

  test("is aborted and releases its view when the node stops", async () => {
    await start();
    await fill(24);
    const connection = await stalledDownload();
    await eventually(() => expect(views.open).toBe(1));
    site.gate.stop();
    site.app.server.closeAllConnections();
    await eventually(() => expect(views.open).toBe(0));
    expect(failureIn(await site.send(BACKUP))).toMatchObject({ code: "SHUTTING_DOWN" });
    connection.destroy();
  });

  test("fails with 503 OVERLOADED at the limit of concurrent backups", async () => {
    await start();
    await fill(24);
    const connections = [];
    for (let count = 1; count < BACKUPS_MAX; count++) connections.push(await stalledDownload());
    await eventually(() => expect(views.open).toBe(BACKUPS_MAX - 1));
    const reply = await site.send(BACKUP);
    expect(failureIn(reply)).toEqual({ status: 503, code: "OVERLOADED", outcome: "not_applied" });
    expect(reply.headers["retry-after"]).toBe("1");
    expect(errorIn(reply).error).toMatch(/use another node/);
    for (const connection of connections) connection.destroy();
    await eventually(() => expect(views.open).toBe(0));
    const small = await site.send(BACKUP);
    expect(small.status).toBe(200);
  });
});

describe("the hash", () => {
  test("is equal on all nodes, for the current and for a past revision", async () => {
    await start();
    const three = await Lab.start(["n1", "n2", "n3"]);
    const leader = await three.leader();
    const sites = three.nodes.map(({ id, service }) => {
      const one = new Site(id);
      one.gate.serve(service);
      return one;
    });
    const ask = async (query = "") => {
      const replies = await Promise.all(sites.map((one) => one.send(`${HASH}${query}`)));
      expect(replies.map(({ status }) => status)).toEqual([200, 200, 200]);
      const bodies = new Set(replies.map(({ text }) => text));
      expect(bodies.size).toBe(1);
      return JSON.parse([...bodies][0] ?? "") as Record<string, unknown>;
    };
    const behind = sites[three.nodes.indexOf(leader)];
    await behind?.send("/v1/kv/a", { method: "PUT", body: { value: "1" } });
    const before = await ask();
    expect(before).toMatchObject({ revision: 2, compact_revision: 0 });
    await behind?.send("/v1/kv/a", { method: "PUT", body: { value: "2" } });
    const after = await ask();
    expect(after["revision"]).toBe(3);
    expect(after["hash"]).not.toBe(before["hash"]);
    expect(await ask("?revision=2")).toEqual(before);
    for (const one of sites) await one.close();
    await three.close();
  });

  test("fails with 410 for a compacted revision and 400 for a future one", async () => {
    await start();
    await put("a", "1");
    await put("a", "2");
    await site.send("/v1/admin/compact", { method: "POST", body: { revision: 3 } });
    const gone = await site.send(`${HASH}?revision=2`);
    expect(failureIn(gone)).toMatchObject({ status: 410, code: "REVISION_COMPACTED" });
    expect(errorIn(gone).details).toEqual({ oldest: 3, current: 3 });
    const later = await site.send(`${HASH}?revision=4`);
    expect(failureIn(later)).toMatchObject({ status: 400, code: "REVISION_IN_FUTURE" });
    const now = JSON.parse((await site.send(`${HASH}?revision=3`)).text) as object;
    expect(now).toMatchObject({ revision: 3, compact_revision: 3 });
  });
});

describe("a manual snapshot", () => {
  test("reports its log index and size", async () => {
    await start();
    await put("a", "1");
    const { applied } = node.node.status();
    const reply = await site.send("/v1/admin/snapshot", { method: "POST" });
    expect(reply.status).toBe(200);
    const { index, bytes } = JSON.parse(reply.text) as Record<string, number>;
    expect(index).toBeGreaterThanOrEqual(applied);
    expect(bytes).toBeGreaterThan(100);
  });

  test("needs no leader", async () => {
    await start();
    const three = await Lab.start(["n1", "n2", "n3"]);
    const follower = await three.follower();
    three.cut(follower.id);
    const own = new Site(follower.id);
    own.gate.serve(follower.service);
    expect((await own.send("/v1/admin/snapshot", { method: "POST" })).status).toBe(200);
    await own.close();
    await three.close();
  });
});
