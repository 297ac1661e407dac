/** The HTTP clients of several languages work with real nodes, without special settings. */
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { Certificates } from "../../support/certificates.ts";
import { call, put } from "../../support/client.ts";
import { Cluster, type Member, type Settings, temporaryDirectory } from "../../support/cluster.ts";
import { eventually } from "../../support/until.ts";
import { Client, CLIENTS, type Request } from "./clients.ts";

const MIB = 1024 * 1024;
const folder = temporaryDirectory();

function fileWith(body: object): string {
  const file = join(folder, randomUUID());
  writeFileSync(file, JSON.stringify(body));
  return file;
}

const SMALL = fileWith({ value: "blue" });
/** It exceeds the limit for bodies, and the buffers of both sockets. */
const LARGE = fileWith({ value: "x".repeat(12 * MIB) });

interface Refusal extends Partial<Request> {
  readonly path: string;
  readonly status: number;
}

/** The responses that a node sends before it has read the body, by the step that sends them. */
const REFUSALS: Readonly<Record<string, Refusal>> = {
  "headers that are too large": {
    path: "/keys/k/",
    header: `X: ${"x".repeat(17_000)}`,
    status: 431,
  },
  "a URL that cannot be decoded": { path: "/keys/%ff/", status: 400 },
  "a foreign origin": { path: "/keys/k/", header: "Origin: http://example.com", status: 403 },
  "a URL that is too long": { path: `/v1/txn?${"x".repeat(9_000)}`, status: 414 },
  "an unknown route": { path: "/none", status: 404 },
  "a wrong method": { path: "/v1/status", status: 405 },
  "a body that is too large": { path: "/keys/k/", status: 413 },
  "a chunked body that is too large": { path: "/keys/k/", mode: "chunked", status: 413 },
  "a body that is too large for the gateway": { path: "/v3/kv/put", status: 400 },
  "a wrong timeout at the gateway": { path: "/v3/kv/put", header: "Grpc-Timeout: x", status: 400 },
  "a stream that the gateway refuses": { path: "/v3/watch", mode: "chunked", status: 400 },
};

const clusters: Cluster[] = [];
let follower: Member;
/** A node that requires TLS. */
let secure: Member;
/** A node that refuses further connections from this address. */
let full: Member;

/** Starts a single node, without connecting to it. */
async function startNode(settings: Settings): Promise<Member> {
  const cluster = await Cluster.start({ size: 1, settings, stopped: true });
  clusters.push(cluster);
  const { lines } = cluster.member("n1").start();
  await eventually(() => expect(JSON.stringify(lines)).toContain("ready to serve"));
  return cluster.member("n1");
}

/** Opens a connection that stays until the node ends. */
async function holdConnection({ url }: Member): Promise<void> {
  const { hostname, port } = new URL(url);
  const socket = connect(Number(port), hostname).on("error", () => {});
  socket.write("GET /livez HTTP/1.1\r\nhost: x\r\n\r\n");
  await once(socket, "data");
}

beforeAll(async () => {
  const certificates = await Certificates.make(join(folder, "certs"), ["n1"]);
  secure = await startNode(certificates.forClients("n1"));
  full = await startNode({ "client-connections": 11 });
  // One address may have ten of them.
  await Promise.all(Array.from({ length: 10 }, () => holdConnection(full)));
  // With this election timeout, a busy machine causes no failover.
  const cluster = await Cluster.start({ settings: { "election-ms": 2_000 } });
  clusters.push(cluster);
  [follower] = await cluster.followers();
});

afterAll(async () => {
  await Promise.all(clusters.map((cluster) => cluster[Symbol.asyncDispose]()));
  rmSync(folder, { recursive: true, force: true });
});

describe.for(Object.keys(CLIENTS))("%s", (name) => {
  let command: readonly string[] | null;
  let running: Client | null = null;
  let client: Client;
  let key: string;

  /** Makes the next test start a new program. Otherwise the tests of a row share one. */
  const stop = () => {
    running?.stop();
    running = null;
  };

  beforeAll(async () => {
    command = await CLIENTS[name](folder);
  });
  beforeEach(({ skip, onTestFailed }) => {
    skip(command === null, `needs ${name}`);
    client = running ??= new Client(command);
    key = randomUUID();
    onTestFailed(stop);
  });
  afterAll(stop);

  const write = (query = ""): Request => {
    return { method: "POST", url: `${follower.url}/v1/kv/${key}${query}`, file: SMALL };
  };

  test("writes and reads at a follower", async () => {
    expect(await client.ask(write())).toMatch(/^201 .*"version":1/);
    expect(await client.ask({ url: `${follower.url}/v1/kv/${key}?raw` })).toBe("200 blue");
  });

  test("sees a conflict of versions", async () => {
    expect(await client.ask(write("?version=0"))).toMatch(/^201 /);
    expect(await client.ask(write("?version=0"))).toMatch(/^409 .*"VERSION_MISMATCH"/);
    expect(await client.ask(write("?version=1"))).toMatch(/^200 .*"version":2/);
  });

  test("gets 304 from a long poll without a change, and then the change", async () => {
    await put(follower, key, "old");
    const { mod_revision: since } = (await call(`${follower.url}/v1/kv/${key}`)).body;
    const url = `${follower.url}/v1/kv/${key}?raw&since=${Number(since)}`;
    expect(await client.ask({ url: `${url}&wait=10ms` })).toBe("304 ");
    const polling = client.ask({ url: `${url}&wait=60s` });
    await put(follower, key, "new");
    expect(await polling).toBe("200 new");
  });

  test("sees each event of a watch before the next one exists", async () => {
    onTestFinished(stop);
    client.send({ mode: "lines", url: `${follower.url}/v1/watch?key=${key}` });
    await client.skipTo("event: progress");
    for (const value of ["first", "second"]) {
      await put(follower, key, value);
      await client.skipTo(`"value":"${value}"`);
    }
  });

  test("sees each event of a watch at the gateway before the next one exists", async () => {
    onTestFinished(stop);
    const file = fileWith({ create_request: { key: btoa(key) } });
    client.send({ mode: "lines", method: "POST", url: `${follower.url}/v3/watch`, file });
    await client.skipTo('"created":true');
    for (const value of ["first", "second"]) {
      await put(follower, key, value);
      await client.skipTo(`"value":"${btoa(value)}"`);
    }
  });

  test("reads a stream of the gateway to its end", async () => {
    client.send({ mode: "lines", method: "POST", url: `${follower.url}/v3/maintenance/snapshot` });
    await client.skipTo('"blob"');
    await client.skipTo("end of stream");
  });

  test.for(Object.keys(REFUSALS))("writes after the refusal of %s", async (kind) => {
    const { path, status, ...request } = REFUSALS[kind];
    // The second refusal comes on a connection that has served a request.
    for (const version of [1, 2]) {
      client.send({ method: "POST", url: follower.url + path, file: LARGE, ...request });
      client.send(write());
      expect(await client.nextLine()).toMatch(new RegExp(`^${status} \\{.*"code"`));
      expect(await client.nextLine()).toContain(`"version":${version}`);
    }
  });

  test("is told twice that the node has too many connections", async () => {
    const url = `${full.url}/keys/k/`;
    for (const file of [LARGE, SMALL]) client.send({ method: "POST", url, file });
    expect(await client.nextLine()).toMatch(/^503 .*connection limit/);
    expect(await client.nextLine()).toMatch(/^503 .*connection limit/);
  });

  test("is told twice that the port requires TLS", async () => {
    const url = `${secure.url}/keys/k/`;
    for (const file of [LARGE, SMALL]) client.send({ method: "POST", url, file });
    expect(await client.nextLine()).toMatch(/^400 .*"TLS_REQUIRED"/);
    expect(await client.nextLine()).toMatch(/^400 .*"TLS_REQUIRED"/);
  });
});
