/** The memory for unread responses is bounded across all clients. */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { afterEach, beforeAll, afterAll, beforeEach, describe, expect, test } from "vitest";
import type { Lab } from "../service/lab.ts";
import { failureIn, type RawConnection, Site } from "./site.ts";
import { eventually } from "../support/until.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

describe("clients that do not read", () => {
  /** Small enough that one large response or event fills its pool. */
  const UNSENT_MAX = 8 * MIB;
  /** Each of these bytes takes six in JSON. */
  const large = "\u0001".repeat(MIB);
  const sockets: Socket[] = [];
  let site: Site;
  /** A second server for the same node, with its own memory budget, for writes. */
  let writers: Site;
  let lab: Lab;
  const opened: RawConnection[] = [];

  beforeAll(async () => {
    const limits = { memoryBytesMax: UNSENT_MAX, stallTimeoutMs: 60_000 };
    const alone = await Site.singleNode({ limits });
    ({ site, lab } = alone);
    writers = new Site("n1");
    writers.gate.serve(alone.node.service);
  });

  beforeEach(async () => {
    for (const name of ["a", "b"]) await put(`large/${name}`, large.slice(0, MIB / 2));
  });

  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy();
    for (const connection of opened.splice(0)) connection.destroy();
    await eventually(async () => expect(site.requests.memory.bytes).toBe(0));
  });

  afterAll(async () => {
    await site.close();
    await writers.close();
    await lab.close();
  });

  function put(key: string, value: string) {
    return writers.sendOverTcp(`/v1/kv/${key}`, { method: "PUT", body: { value } });
  }

  /** Sends the text on a connection that never reads. */
  async function sendWithoutReading(text: string): Promise<void> {
    const socket = connect(await site.listen(), "127.0.0.1");
    socket.on("error", () => {}); // Ignore connection resets.
    sockets.push(socket);
    await once(socket, "connect");
    socket.pause();
    socket.write(text);
  }

  const get = (path: string) => `GET ${path} HTTP/1.1\r\nhost: x\r\n\r\n`;

  /** Exhausts the memory budget with more unread responses than the kernel can buffer. */
  async function fill(): Promise<void> {
    await sendWithoutReading(get("/v1/kv?prefix=large/").repeat(8));
    await eventually(async () => {
      for (let times = 0; times < 3; times++) {
        expect((await site.sendOverTcp("/v1/kv/large/a?timeout=50ms")).status).toBe(503);
      }
    });
  }

  test("large reads queue until their deadline, while small reads succeed", async () => {
    await fill();
    for (const path of ["/v1/kv?prefix=large/&timeout=50ms", "/keys/large/a/?timeout=50ms"]) {
      const reply = await site.sendOverTcp(path);
      expect(failureIn(reply)).toEqual({ status: 503, code: "OVERLOADED", outcome: "not_applied" });
      expect(reply.headers["retry-after"]).toBe("1");
    }
    const queued = site.sendOverTcp("/v1/kv?prefix=large/&timeout=60s");
    for (const path of ["/livez", "/keys/none/", "/v1/kv?prefix=none/"]) {
      expect((await site.sendOverTcp(path)).status).toBe(200);
    }
    for (const socket of sockets.splice(0)) socket.destroy();
    expect(JSON.parse((await queued).text).items).toHaveLength(2);
  });

  test("small writes succeed, but a write whose result does not fit is rejected", async () => {
    await fill();
    const put = { method: "PUT", body: { value: "v" } } as const;
    expect((await site.sendOverTcp("/v1/kv/k", put)).status).toBe(201);
    const reply = await site.sendOverTcp("/v1/kv/large/a?prev=true&timeout=50ms", put);
    expect(failureIn(reply)).toMatchObject({ code: "OVERLOADED", outcome: "not_applied" });
    expect((await writers.send("/keys/large/a/")).text.length).toBeGreaterThan(MIB);
  });

  test("watches pause while memory is short, and then deliver every event", async () => {
    for (let at = 0; at < 3; at++)
      await sendWithoutReading(get(`/v1/watch?prefix=${"held".slice(0, at)}`));
    const { watches } = site.gate.open();
    await eventually(() => expect(watches.count).toBe(3));
    for (let at = 0; at < 4; at++) await put(`held/${at}`, large);
    await eventually(() => expect(site.requests.memory.hasRoom("unread", "127.0.0.1")).toBe(false));
    const reader = await site.connect();
    opened.push(reader);
    reader.send(get("/v1/watch?prefix=watched/&events=put"));
    await reader.until(/event: progress/);
    await put("watched/0", large);
    await put("watched/1", "last");
    // Give the watch many chances to deliver.
    for (let round = 0; round < 50; round++) await site.sendOverTcp("/livez");
    expect(await reader.until(/progress/)).not.toContain("event: put");
    for (const socket of sockets.splice(0)) socket.destroy();
    const text = await reader.until(/"key":"watched\/1"/);
    expect(text).toContain('"key":"watched/0"');
    reader.destroy();
    await eventually(() => expect(watches.count).toBe(0));
  });
});
