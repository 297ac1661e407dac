/** What clients do not take is bounded for all of them together (http-api.md, sections 5 and 7). */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { afterEach, beforeAll, afterAll, beforeEach, describe, expect, test, vi } from "vitest";
import { type Client, ClientMemory, Holding, UNCOUNTED_BYTES } from "../../src/request/memory.ts";
import { nodeClock } from "../../src/lib/node-clock.ts";
import type { Lab } from "../service/lab.ts";
import { failureIn, type RawConnection, Site } from "./site.ts";
import { eventually } from "../eventually.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

describe("the count", () => {
  const bytes = (size: number) => new Uint8Array(size);
  const count = (bytesMax: number, patienceMs = 60_000) =>
    new ClientMemory({ bytesMax, patienceMs }, nodeClock);
  const [one, other] = [{ address: "192.0.2.1" }, { address: "192.0.2.2" }];
  const holding = (memory: ClientMemory, client = one, onGivenUp = () => {}) =>
    new Holding(memory, client, onGivenUp);

  test("goes up with what is kept and down with what is taken, each once", () => {
    const memory = count(10 * KIB);
    const kept = holding(memory);
    const releases = [kept.add(bytes(4 * KIB)), kept.add(bytes(4 * KIB))];
    expect(memory.bytes).toBe(8 * KIB);
    expect(memory.hasRoomFor(one, 20 * KIB)).toBe(true);
    kept.add(bytes(2 * KIB));
    expect(memory.hasRoomFor(one, 2 * KIB)).toBe(false);
    for (const release of [...releases, ...releases]) release();
    expect(memory.bytes).toBe(2 * KIB);
    kept.end();
    expect(memory.bytes).toBe(0);
  });

  test("has the very same bytes once, however many wait for them", () => {
    const memory = count(10 * KIB);
    const shared = bytes(6 * KIB);
    const releases = [one, other, one].map((client) => holding(memory, client).add(shared));
    for (const release of releases) {
      expect(memory.bytes).toBe(6 * KIB);
      release();
    }
    expect(memory.bytes).toBe(0);
  });

  test("has nothing that is small, which is never refused", () => {
    const memory = count(10 * KIB);
    holding(memory).add(bytes(10 * KIB));
    holding(memory).add(bytes(UNCOUNTED_BYTES));
    expect(memory.bytes).toBe(10 * KIB);
    expect([memory.hasRoomFor(one), memory.hasRoomFor(one, UNCOUNTED_BYTES)]).toEqual([
      false,
      true,
    ]);
  });

  test("leaves room to others, whatever one client makes this node keep", () => {
    const memory = count(100 * KIB);
    while (memory.hasRoomFor(one)) holding(memory).add(bytes(2 * KIB));
    expect(memory.bytes).toBeLessThan(95 * KIB);
    expect(memory.hasRoomFor(other)).toBe(true);
  });

  test("what a client makes this node keep for too long gives way to what it needs", () => {
    const memory = count(11 * KIB, 0);
    const givenUp: string[] = [];
    const keep = (name: string, client: Client, size: number) =>
      holding(memory, client, () => givenUp.push(name)).add(bytes(size));
    keep("of another", other, 2 * KIB);
    keep("old", one, 6 * KIB);
    keep("new", one, 3 * KIB);
    expect(memory.hasRoomFor(one)).toBe(true);
    expect(givenUp).toEqual(["old"]);
    expect(memory.bytes).toBe(5 * KIB);
  });

  test("what grows counts as it grows, and is given up where there is no room for it", () => {
    const memory = count(10 * KIB);
    let isGivenUp = false;
    const growing = holding(memory, one, () => {
      isGivenUp = true;
    });
    for (let size = 0; size <= 8 * KIB; size += 100) growing.growTo(size);
    expect(memory.bytes).toBeGreaterThan(7 * KIB);
    expect(isGivenUp).toBe(false);
    growing.growTo(10 * KIB);
    expect(isGivenUp).toBe(true);
    expect(memory.bytes).toBe(0);
  });

  test("who waits for room is called once, when an eighth is free", () => {
    const memory = count(16 * KIB);
    const kept = holding(memory);
    const releases = Array.from({ length: 8 }, () => kept.add(bytes(2 * KIB)));
    const [run, forgotten] = [vi.fn<() => void>(), vi.fn<() => void>()];
    for (const each of [run, run, forgotten]) memory.whenRoom(each);
    memory.forget(forgotten);
    const more = kept.add(bytes(2 * KIB));
    releases[0]?.();
    expect(run).not.toHaveBeenCalled();
    for (const release of [more, ...releases]) release();
    expect(run).toHaveBeenCalledOnce();
    expect(forgotten).not.toHaveBeenCalled();
  });
});

describe("clients that do not read", () => {
  /** Less than one answer or event of a large value, so that a single one leaves no room. */
  const UNSENT_MAX = 4 * MIB;
  /** One byte of these is six of JSON. */
  const large = "\u0001".repeat(MIB);
  const sockets: Socket[] = [];
  let site: Site;
  /** In front of the same node, for those who write: there is room for what they send. */
  let writers: Site;
  let lab: Lab;
  const opened: RawConnection[] = [];

  beforeAll(async () => {
    const limits = { memoryBytesMax: UNSENT_MAX, patienceMs: 60_000 };
    const alone = await Site.alone({ limits });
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
    await eventually(async () => expect((await site.askOverTcp("/keys/k/")).status).toBe(200));
  });

  afterAll(async () => {
    await site.close();
    await writers.close();
    await lab.close();
  });

  function put(key: string, value: string) {
    return writers.askOverTcp(`/v1/kv/${key}`, { method: "PUT", body: { value } });
  }

  /** A connection that sends this, and reads nothing. */
  async function deaf(text: string): Promise<void> {
    const socket = connect(await site.listen(), "127.0.0.1");
    socket.on("error", () => {}); // A reset is an end, too.
    sockets.push(socket);
    await once(socket, "connect");
    socket.pause();
    socket.write(text);
  }

  const get = (path: string) => `GET ${path} HTTP/1.1\r\nhost: x\r\n\r\n`;

  /** More than the buffers of the system take. */
  async function fill(): Promise<void> {
    for (let at = 0; at < 8; at++) await deaf(get("/v1/kv?prefix=large/").repeat(8));
    await untilFull();
  }

  async function untilFull(): Promise<void> {
    await eventually(async () => {
      for (let times = 0; times < 10; times++) {
        expect((await site.askOverTcp("/keys/k/")).status).toBe(503);
      }
    });
  }

  test("reads and lists are refused, and told when to come again (section 7)", async () => {
    await fill();
    for (const path of ["/v1/kv?prefix=large/", "/v1/kv/large/a", "/keys/none/"]) {
      const reply = await site.askOverTcp(path);
      expect(failureIn(reply)).toEqual({ status: 503, code: "OVERLOADED", outcome: "not_applied" });
      expect(reply.headers["retry-after"]).toBe("1");
    }
    const body = { keys: ["large/a"] };
    const batch = await site.askOverTcp("/v1/batch/get", { method: "POST", body });
    expect(failureIn(batch)).toMatchObject({ code: "OVERLOADED" });
    expect((await site.askOverTcp("/livez")).status).toBe(200);
  });

  test("answers count with all that they are made of, though most is not made yet", async () => {
    await deaf(get("/v1/kv?prefix=large/").repeat(8));
    await untilFull();
  });

  test("writes go on, and one without room for its answer is unknown (section 7)", async () => {
    await fill();
    const put = { method: "PUT", body: { value: "v" } } as const;
    expect((await site.askOverTcp("/v1/kv/k", put)).status).toBe(201);
    const value = "v".repeat(2 * UNCOUNTED_BYTES);
    const large = { method: "PUT", body: { value } } as const;
    const refused = await site.askOverTcp("/v1/kv/k", large);
    expect(failureIn(refused)).toMatchObject({ code: "OVERLOADED", outcome: "not_applied" });
    const url = "/v1/kv/large/a?prev=true";
    const reply = await site.askOverTcp(url, { method: "PUT", body: { value: "after" } });
    expect(failureIn(reply)).toMatchObject({ code: "COMMIT_TIMEOUT", outcome: "unknown" });
    for (const socket of sockets.splice(0)) socket.destroy();
    await eventually(async () => {
      expect((await site.askOverTcp("/keys/large/a/")).text).toBe('{"value":"after"}');
    });
    await site.askOverTcp("/keys/k/", { method: "DELETE" });
  });

  test("watches wait for their turn, and are told everything then (K8)", async () => {
    for (let at = 0; at < 3; at++) await deaf(get(`/v1/watch?prefix=${"held".slice(0, at)}`));
    const { watches } = site.gate.open();
    await eventually(() => expect(watches.count).toBe(3));
    for (let at = 0; at < 4; at++) await put(`held/${at}`, large);
    await untilFull();
    const reader = await site.connect();
    opened.push(reader);
    reader.send(get("/v1/watch?prefix=watched/&events=put"));
    await reader.until(/event: progress/);
    await put("watched/0", large);
    await put("watched/1", "last");
    // Time enough for many rounds of telling.
    for (let round = 0; round < 50; round++) await site.askOverTcp("/livez");
    expect(await reader.until(/progress/)).not.toContain("event: put");
    for (const socket of sockets.splice(0)) socket.destroy();
    const text = await reader.until(/"key":"watched\/1"/);
    expect(text).toContain('"key":"watched/0"');
    reader.destroy();
    await eventually(() => expect(watches.count).toBe(0));
  });
});
