/** `/v1/watch` and single-key watches, over real connections. */
import { once } from "node:events";
import { type IncomingMessage, request as httpRequest } from "node:http";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { compact } from "../core/kv/fixtures.ts";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import type { Lab, LabNode } from "../service/lab.ts";
import { type Message, SseReader } from "../core/watch/validate.ts";
import { failureIn, Site } from "./site.ts";
import { eventually } from "../support/until.ts";

const SSE = { accept: "text/event-stream" };
let site: Site;
let lab: Lab;
let node: LabNode;
let count = 0;
let key: string;
const streams: Stream[] = [];

/** Collects the events of a watch response. */
class Stream {
  readonly response: IncomingMessage;
  readonly reader = new SseReader();
  isEnded = false;

  constructor(response: IncomingMessage) {
    this.response = response;
    response.setEncoding("utf8");
    response.on("data", (text: string) => this.reader.feed(text));
    response.on("error", () => {}); // Ignore connection resets.
    response.once("close", () => {
      this.isEnded = true;
    });
  }

  get messages(): readonly Message[] {
    return this.reader.messages;
  }

  /** Waits for at least `length` events other than progress events. */
  async events(length: number): Promise<readonly Message[]> {
    const found = () => this.messages.filter(({ event }) => event !== "progress");
    await eventually(() => expect(found().length).toBeGreaterThanOrEqual(length));
    return found();
  }

  /** Waits for the first progress event, which means that the watch has caught up. */
  async caughtUp(): Promise<this> {
    await eventually(() => expect(this.messages.map(({ event }) => event)).toContain("progress"));
    return this;
  }
}

beforeAll(async () => {
  ({ site, lab, node } = await Site.singleNode({
    lab: { limits: { watches: { watchersMax: 6 } } },
  }));
});

beforeEach(() => {
  key = `watch-${++count}`;
});

afterEach(async () => {
  for (const { response } of streams.splice(0)) response.destroy();
  await eventually(() => expect(node.service.watches.count).toBe(0));
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

async function watch(path: string, headers: Readonly<Record<string, string>> = {}) {
  const port = await site.listen();
  const outgoing = httpRequest({ host: "127.0.0.1", port, path, headers, agent: false }).end();
  const [response] = (await once(outgoing, "response")) as [IncomingMessage];
  expect(response.statusCode).toBe(200);
  const stream = new Stream(response);
  streams.push(stream);
  return stream;
}

async function put(name: string, body: string): Promise<number> {
  const headers = { "content-type": "application/octet-stream" };
  const reply = await site.send(`/v1/kv/${name}`, {
    method: "PUT",
    headers,
    body: Buffer.from(body, "latin1"),
  });
  return Number(reply.headers["quorate-revision"]);
}

async function grant(id: number | string): Promise<{ lease: number | string }> {
  await site.send("/v1/leases", { method: "POST", body: { id, ttl: 600 } });
  return { lease: id };
}

async function del(name: string): Promise<number> {
  const reply = await site.send(`/v1/kv/${name}`, { method: "DELETE" });
  return Number(reply.headers["quorate-revision"]);
}

test.each([
  ["no lease", async () => ({})],
  ["a TTL", async () => ({ ttl: 600 })],
  ["a lease", () => grant(7)],
  ["a lease with a large id", () => grant("9007199254740993")],
])("every event names the lease as a read does, for a key with %s", async (_name, expiryOf) => {
  const expiry = await expiryOf();
  async function writeAndRead(): Promise<{ lease?: unknown; mod_revision: number }> {
    await site.send(`/v1/kv/${key}`, { method: "PUT", body: { value: "v", ...expiry } });
    return JSON.parse((await site.send(`/v1/kv/${key}`)).text);
  }
  const first = await writeAndRead();
  const live = await watch(`/v1/watch?key=${key}&prev&initial`);
  await live.events(2);
  const second = await writeAndRead();
  await del(key);
  const past = await watch(`/v1/watch?key=${key}&prev&since=${first.mod_revision}`);
  const leasesOf = ({ data }: Message) => {
    const { lease, prev } = data as { lease?: unknown; prev?: { lease?: unknown } };
    return [lease, prev?.lease];
  };
  const changes = [
    [second.lease, first.lease],
    [undefined, second.lease],
  ];
  const listing = [
    [first.lease, undefined],
    [undefined, undefined],
  ];
  expect(first.lease !== undefined).toBe(Object.keys(expiry).length > 0);
  expect((await live.events(4)).map(leasesOf)).toEqual([...listing, ...changes]);
  expect((await past.events(2)).map(leasesOf)).toEqual(changes);
});

describe("a watch from the current revision", () => {
  test("has exactly the documented wire format", async () => {
    const port = await site.listen();
    const connection = await site.connect();
    connection.send(`GET /v1/watch?key=${key} HTTP/1.0\r\nhost: x:${port}\r\n\r\n`);
    const before = await connection.until(/event: progress/);
    const revision = await put(key, "1");
    const all = await connection.until(/event: put\ndata: .*\n\n/);
    connection.destroy();
    const progress = `id: ${revision - 1}\nevent: progress\ndata: {"revision":${revision - 1}}\n\n`;
    const data = `{"key":"${key}","value":"1","encoding":"utf8","version":1`;
    const revisions = `"create_revision":${revision},"mod_revision":${revision}`;
    const event = `id: ${revision}\nevent: put\ndata: ${data},${revisions}}\n\n`;
    expect(before).toMatch(/^HTTP\/1\.1 200 OK\r\ncontent-type: text\/event-stream/i);
    expect(all.slice(all.indexOf("\r\n\r\n") + 4)).toBe(`retry: 1000\n\n${progress}${event}`);
  });

  test("is chunked in HTTP/1.1, so that clients do not wait for a full buffer", async () => {
    const connection = await site.connect();
    connection.send(`GET /v1/watch?key=${key} HTTP/1.1\r\nhost: x\r\n\r\n`);
    await connection.until(/event: progress/);
    await put(key, "1");
    const all = await connection.until(/event: put/);
    connection.destroy();
    expect(all).toMatch(/^transfer-encoding: chunked\r$/im);
    expect(all).toMatch(/\r\n[\da-f]+\r\nid: \d+\nevent: put\ndata: .*\n\n\r\n$/);
  });

  test("stays open after the empty list of initial=true", async () => {
    const stream = await watch(`/v1/watch?key=${key}&initial=true`);
    await stream.events(1);
    await put(key, "1");
    expect(await stream.events(2)).toMatchObject([{ event: "synced" }, { event: "put" }]);
  });

  test("omits earlier writes, and misses no later one", async () => {
    for (let round = 0; round < 5; round++) {
      const before = await put(key, "before");
      const stream = await watch(`/v1/watch?key=${key}`);
      const after = await put(key, "after");
      const [first] = await stream.events(1);
      expect(first).toMatchObject({ id: after, event: "put", data: { value: "after" } });
      expect(after).toBeGreaterThan(before);
    }
  });

  test("delivers puts and deletes under a prefix, with previous values", async () => {
    await put(`${key}/a`, "old");
    const stream = await watch(`/v1/watch?prefix=${key}/&prev`);
    await put(`${key}/a`, "new");
    await put(`other-${key}`, "x");
    const revision = await del(`${key}/a`);
    const [first, second] = await stream.events(2);
    expect(first?.data).toMatchObject({ value: "new", prev: { value: "old", version: 1 } });
    expect(second).toMatchObject({ event: "delete", id: revision });
    expect(second?.data).toMatchObject({ key: `${key}/a`, mod_revision: revision });
    expect(second?.data["prev"]).toMatchObject({ value: "new", version: 2 });
  });

  test("delivers only the requested event types", async () => {
    const stream = await watch(`/v1/watch?key=${key}&events=delete,%20expire,`);
    await put(key, "1");
    await del(key);
    expect(await stream.events(1)).toMatchObject([{ event: "delete" }]);
  });

  test("encodes binary values as base64", async () => {
    const stream = await watch(`/v1/watch?key=${key}`);
    await put(key, "\u00ff\u00fe");
    await put(key, "\u00c3\u00a9"); // UTF-8.
    const [bytes, text] = await stream.events(2);
    expect(bytes?.data).toMatchObject({ value: "//4=", encoding: "base64" });
    expect(text?.data).toMatchObject({ value: "é", encoding: "utf8" });
  });

  test.each(["/keys/", "/v1/kv/"])(
    "is served at %s<key> for Accept: text/event-stream",
    async (prefix) => {
      const stream = await watch(`${prefix}${key}`, SSE);
      const revision = await put(key, "1");
      expect(await stream.events(1)).toMatchObject([{ id: revision, data: { key } }]);
    },
  );
});

describe("a watch from a past revision", () => {
  test("delivers later events, and Last-Event-ID overrides since", async () => {
    const first = await put(key, "1");
    const second = await put(key, "2");
    const third = await put(key, "3");
    const since = await watch(`/v1/watch?key=${key}&since=${first}`);
    expect((await since.events(2)).map(({ id }) => id)).toEqual([second, third]);
    const path = `/v1/watch?key=${key}&since=${first}`;
    const resumed = await watch(path, { "last-event-id": String(second) });
    expect((await resumed.events(1)).map(({ id }) => id)).toEqual([third]);
  });

  test("serializes a key in the same way as a read", async () => {
    const stream = await watch(`/v1/watch?key=${key}`);
    await put(key, "1");
    const { text } = await site.send(`/v1/kv/${key}`);
    expect(await stream.events(1)).toMatchObject([{ data: JSON.parse(text) as object }]);
  });

  test("fails with 410 if the revision is compacted", async () => {
    await put(key, "1");
    const revision = await put(key, "2");
    node.store.apply(encodeCommand(compact(revision)), node.store.clusterTime);
    const reply = await site.sendOverTcp(`/v1/watch?key=${key}&since=${revision - 2}`);
    expect(failureIn(reply)).toMatchObject({ status: 410, code: "REVISION_COMPACTED" });
    const { details } = JSON.parse(reply.text) as { details: unknown };
    expect(details).toEqual({ oldest: revision, current: revision });
    const stream = await watch(`/v1/watch?key=${key}&since=${revision - 1}`);
    expect(await stream.events(1)).toMatchObject([{ id: revision }]);
  });
});

describe("limits and invalid input", () => {
  test("a watch beyond the watcher limit fails with 429", async () => {
    for (let i = 0; i < 5; i++) await watch(`/v1/watch?key=${key}`);
    const reply = await site.sendOverTcp(`/v1/watch?key=${key}`);
    expect(failureIn(reply)).toMatchObject({ status: 429, code: "TOO_MANY_WATCHERS" });
    expect(reply.headers["retry-after"]).toBe("1");
  });

  test("a slow client eventually receives every event", async () => {
    const stream = await (await watch(`/v1/watch?key=${key}`)).caughtUp();
    stream.response.pause();
    const value = "v".repeat(256 * 1024);
    for (let i = 0; i < 40; i++) await put(key, value);
    stream.response.resume();
    const received = await stream.events(40);
    expect(received.map(({ data }) => data["version"])).toEqual(
      Array.from({ length: 40 }, (_, at) => at + 1),
    );
  });

  test.each([
    ["neither key nor prefix", "/v1/watch"],
    ["both key and prefix", "/v1/watch?key=a&prefix=b"],
    ["an unknown event type", "/v1/watch?key=a&events=put,rename"],
    ["a misspelt parameter", "/v1/watch?key=a&sicne=3"],
  ])("a watch with %s fails with 400", async (_, path) => {
    const reply = await site.send(path);
    expect(failureIn(reply)).toMatchObject({ status: 400, code: "INVALID_PARAM" });
  });

  test("an invalid Last-Event-ID fails with 400", async () => {
    const reply = await site.send("/v1/watch?key=a", { headers: { "last-event-id": "abc" } });
    expect(failureIn(reply)).toMatchObject({ status: 400, code: "INVALID_PARAM" });
  });

  test("the socket timeout does not close an idle stream", async () => {
    const { site: quick, lab: other } = await Site.singleNode({ limits: { socketTimeoutMs: 100 } });
    const port = await quick.listen();
    const path = "/v1/watch?key=k";
    // The timeout applies until the stream has begun, which can take longer on a busy machine.
    const [response] = (await eventually(() =>
      once(httpRequest({ host: "127.0.0.1", port, path, agent: false }).end(), "response"),
    )) as [IncomingMessage];
    const stream = await new Stream(response).caughtUp();
    // Wait out the timeout three times, measured by other connections that do time out.
    for (let i = 0; i < 3; i++) {
      const idle = await quick.connect();
      // The idle timeout starts only after the first bytes have identified the protocol.
      idle.send("GET /livez HTTP/1.1\r\n");
      await idle.untilClosed();
    }
    expect(stream.isEnded).toBe(false);
    response.destroy();
    await quick.close();
    await other.close();
  });
});

test("a stream that fails mid-revision sends whole events, and then the error event", async () => {
  const { site: other, lab: otherLab, node: closing } = await Site.singleNode();
  const port = await other.listen();
  const names = Array.from({ length: 40 }, (_, at) => `large/${at}`);
  // Far more than the buffers of a connection hold.
  const body = Buffer.alloc(1024 * 1024, 1);
  for (const name of names) {
    const headers = { "content-type": "application/octet-stream" };
    await other.send(`/v1/kv/${name}`, { method: "PUT", headers, body });
  }
  const path = "/v1/watch?prefix=large/&prev";
  const outgoing = httpRequest({ host: "127.0.0.1", port, path, agent: false }).end();
  const [response] = (await once(outgoing, "response")) as [IncomingMessage];
  const stream = await new Stream(response).caughtUp();
  response.pause();
  await other.send("/v1/kv?prefix=large/", { method: "DELETE" });
  await eventually(() => expect(response.readableLength).toBeGreaterThan(0));
  closing.service.watches.close();
  response.resume();
  await eventually(() => expect(stream.isEnded).toBe(true));
  const received = stream.messages.filter(({ event }) => event !== "progress");
  expect(received.at(-1)).toMatchObject({ event: "error", data: { code: "SHUTTING_DOWN" } });
  expect(received.length).toBeGreaterThan(1);
  expect(received.length).toBeLessThan(names.length);
  for (const { event, id } of received.slice(0, -1)) expect([event, id]).toEqual(["delete", null]);
  await other.close();
  await otherLab.close();
});

test("a node that shuts down sends an error event and ends the stream", async () => {
  const { site: other, lab: otherLab, node: closing } = await Site.singleNode();
  const port = await other.listen();
  const path = "/v1/watch?prefix=";
  const outgoing = httpRequest({ host: "127.0.0.1", port, path, agent: false }).end();
  const [response] = (await once(outgoing, "response")) as [IncomingMessage];
  const stream = await new Stream(response).caughtUp();
  closing.service.watches.close();
  await eventually(() => expect(stream.isEnded).toBe(true));
  expect(stream.messages.at(-1)).toMatchObject({ event: "error", data: { code: "SHUTTING_DOWN" } });
  expect(response.complete).toBe(true);
  await other.close();
  await otherLab.close();
});
