/** One real node with clients that never read, disconnect early, or exceed the limit. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { request } from "node:http";
import { connect, type Socket } from "node:net";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { WAIT_MAX_MS } from "../../src/http/limits.ts";
import { DEFAULT_CONNECTIONS_MAX, memoryAllowances } from "../../src/server/config/memory.ts";
import { watchLimits } from "../../src/core/watch/limits.ts";
import { call, put } from "../support/client.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { hasSecondLoopback } from "../support/platform.ts";
import { until } from "../support/until.ts";
import { WatchClient } from "../support/watch-client.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
/** Far below what unbounded buffering would take, and above normal heap fluctuation. */
const GROWTH_MAX_BYTES = 256 * MIB;
/** The budget for unsent responses, doubled for the garbage of building them. */
const UNSENT_GROWTH_MAX_BYTES = 2 * memoryAllowances().requests;

let cluster: Cluster;
let node: Member;
const sockets: Socket[] = [];

beforeEach(({ skip }) => skip(!hasSecondLoopback, "needs the address 127.0.0.2"));
beforeAll(async () => {
  cluster = await Cluster.start({ size: 1 });
  node = await cluster.leader();
});

afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await until("all connections are closed", () => connections() === 0);
});

afterAll(async () => {
  await cluster[Symbol.asyncDispose]();
});

/** Opens a connection that sends `text` and never reads. */
async function connectWithoutReading(text: string, localAddress = "127.0.0.2"): Promise<Socket> {
  const { port } = new URL(node.url);
  const socket = connect({ host: "127.0.0.1", port: Number(port), localAddress });
  socket.on("error", () => {}); // Resets are expected.
  sockets.push(socket);
  await once(socket, "connect");
  socket.pause();
  socket.write(text);
  return socket;
}

function get(path: string, more = ""): string {
  return `GET ${path} HTTP/1.1\r\nhost: localhost\r\n${more}\r\n`;
}

/** The node's resident memory, in bytes. */
function memory(): number {
  const status = readFileSync(`/proc/${node.process.pid}/status`, "utf8");
  return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1]) * KIB;
}

/** Counts the node's connections to the slow clients. Other clients use 127.0.0.1. */
function connections(): number {
  const port = Number(new URL(node.url).port).toString(16).toUpperCase().padStart(4, "0");
  const lines = readFileSync("/proc/net/tcp", "utf8").split("\n");
  // Matches the local address, the remote address, and the state ESTABLISHED or CLOSE_WAIT.
  const wanted = new RegExp(
    `^ *\\d+: 0100007F:${port} (?!0100007F)[0-9A-F]{8}:[0-9A-F]{4} (01|08) `,
  );
  return lines.filter((line) => wanted.test(line)).length;
}

/** The number of open watches, which includes waiting long polls. */
async function watches(): Promise<number> {
  const metrics = await (await fetch(`${node.url}/metrics`)).text();
  return Number(/^etcd_debugging_mvcc_watcher_total (\d+)$/m.exec(metrics)?.[1]);
}

/** The status of a read from the address of the slow clients. */
async function statusOfRead(): Promise<number | undefined> {
  const asked = request(`${node.url}/keys/other/`, { localAddress: "127.0.0.2", agent: false });
  const [response] = await once(asked.end(), "response");
  response.resume();
  return response.statusCode;
}

/** Checks that another client can write and read within the request timeout. */
async function expectServed(): Promise<void> {
  await put(node, "other", "v");
  expect((await call(`${node.url}/keys/other/`)).body).toEqual({ value: "v" });
}

describe("clients that never read", () => {
  test("watches of a busy prefix use bounded memory, and are eventually closed", async () => {
    const reader = new WatchClient([node], "/v1/watch?prefix=busy/");
    await until("the reader's watch has started", () => reader.messages.length > 0);
    // Each watch has a different filter, so that none shares encoded events with another.
    for (const prefix of ["b", "bu", "bus", "busy", "busy/"]) {
      for (const events of ["put", "put,delete", "put,expire"]) {
        await connectWithoutReading(get(`/v1/watch?prefix=${prefix}&events=${events}`));
      }
    }
    const before = memory();
    const value = "v".repeat(64 * KIB);
    for (let round = 0; round < 40; round++) {
      const batch = Array.from({ length: 16 }, (_, at) => put(node, `busy/${at}`, value));
      await Promise.all(batch);
    }
    // Buffering every event for every watch would take 600 MiB. The history takes 40 MiB.
    expect(memory() - before).toBeLessThan(GROWTH_MAX_BYTES);
    await expectServed();
    const puts = () => reader.messages.filter(({ event }) => event === "put");
    await until("the reader has all events", () => puts().length === 640);
    const stalled = 2 * watchLimits.stallMs;
    await until("the stalled watches are closed", () => connections() === 0, stalled);
    await expectServed();
    await reader.close();
  });

  test("many distinct watches of a large value stay within the response memory limit", async () => {
    const name = "w".repeat(150);
    // Each byte takes six bytes in JSON, which makes 900 MiB for all watches.
    const value = "\u0001".repeat(MIB);
    for (let at = 1; at <= name.length; at++) {
      await connectWithoutReading(get(`/v1/watch?prefix=${name.slice(0, at)}`));
    }
    const before = memory();
    // This response contains no value, so it does not wait for memory behind the events.
    await call(`${node.url}/v1/kv/${name}`, { method: "PUT", body: { value } });
    let most = 0;
    const isFull = async () => (await statusOfRead()) === 503 || connections() < name.length;
    await until("the response memory budget is full", isFull);
    for (let round = 0; round < 50; round++) {
      await expectServed();
      most = Math.max(most, memory());
    }
    expect(most - before).toBeLessThan(UNSENT_GROWTH_MAX_BYTES);
    for (const socket of sockets.splice(0)) socket.destroy();
    await until("the connections are closed", () => connections() === 0);
    await expectServed();
  });

  test("large responses to pipelined requests are not all built at once", async () => {
    const value = "v".repeat(MIB);
    for (let at = 0; at < 4; at++) await put(node, `large/${at}`, value);
    const before = memory();
    const asked = [get("/v1/kv?prefix=large/"), get("/v1/kv/large/0?raw")];
    for (const each of asked) {
      for (let at = 0; at < 4; at++) await connectWithoutReading(each.repeat(100));
    }
    let most = 0;
    for (let round = 0; round < 20; round++) {
      await expectServed();
      most = Math.max(most, memory());
    }
    expect(connections()).toBe(8);
    // All responses together would take 2 GiB.
    expect(most - before).toBeLessThan(GROWTH_MAX_BYTES);
  });
});

test("abandoned long polls release their watches and connections", async () => {
  const { headers } = await put(node, "polled", "v");
  const since = String(headers["quorate-revision"]);
  expect(since).toMatch(/^\d+$/);
  const poll = get(`/v1/kv/polled?since=${since}&wait=${WAIT_MAX_MS}ms`);
  await until("no earlier watch is open", async () => (await watches()) === 0);
  const sentAt = performance.now();
  for (let at = 0; at < 200; at++) await connectWithoutReading(poll);
  await until("all long polls are waiting", async () => (await watches()) === 200);
  for (const socket of sockets.splice(0)) socket.destroy();
  await until("the long polls have ended", async () => (await watches()) === 0);
  // After the whole wait, they would have ended even if the node had missed the disconnects.
  expect(performance.now() - sentAt).toBeLessThan(WAIT_MAX_MS);
  await until("the connections are closed", () => connections() === 0);
  await expectServed();
});

test("a node closes connections beyond its limit, and stays responsive", async () => {
  const connectionsMax = DEFAULT_CONNECTIONS_MAX;
  // This opens a connection before the limit is reached.
  await expectServed();
  const perAddress = 1_000;
  const addresses = Math.ceil(connectionsMax / perAddress) + 1;
  const counts: (() => number)[] = [];
  for (let at = 0; at < addresses; at++) {
    counts.push(await hold(perAddress, `127.0.1.${at + 1}`));
  }
  const beyond = addresses * perAddress - connectionsMax;
  const ended = () => counts.reduce((sum, count) => sum + count(), 0);
  await until("the excess connections are closed", () => ended() >= beyond);
  for (const socket of sockets.splice(0)) socket.destroy();
  await until("the connections are closed", () => connections() === 0);
  await expectServed();
});

/** Opens valid, idle connections. Returns a function that counts the closed ones. */
async function hold(count: number, localAddress: string): Promise<() => number> {
  let ended = 0;
  for (let at = 0; at < count; at += 100) {
    const batch = Array.from({ length: Math.min(100, count - at) }, async () => {
      const socket = await connectWithoutReading(get("/livez"), localAddress);
      socket.once("close", () => {
        ended += 1;
      });
      socket.resume();
    });
    await Promise.all(batch);
  }
  return () => ended;
}
