/**
 * Fuzzes the peer listener as a sender that knows all node names. Only messages that decode may
 * reach the node, and all other requests must be rejected.
 */
import { connect } from "node:net";
import { afterAll, beforeAll, expect, test } from "vitest";
import { assert } from "../../../src/lib/assert.ts";
import { Prng } from "../../support/prng.ts";
import { identityHeaders } from "../../../src/net/peer/wire/identity.ts";
import { ALL_CALLS } from "../../../src/net/peer/wire/peer-calls.ts";
import { MEDIA_TYPE } from "../../../src/net/peer/wire/protocol.ts";
import { closed } from "../../support/until.ts";
import { n1, n2 } from "../../net/peer/arbitrary.ts";
import { identityOf, Lab, type RunningServer } from "../../net/peer/peers.ts";
import { sized } from "../../support/sized.ts";
import { Mutator } from "./mutator.ts";
import { peerTargets } from "./peer-targets.ts";
import { assertPrototypesAreClean, LeakDetector } from "./runner.ts";

const SEED = process.env["FUZZ_SEED"] ?? "ci";
const KNOWN: ReadonlySet<number> = new Set([200, 400, 403, 404, 408, 409, 412, 413, 415, 426, 431]);
const SOCKETS = 8;

const lab = new Lab();
let server: RunningServer;
const validPaths = ALL_CALLS.map(([, { path }]) => path);
const paths = [...validPaths, "/raft/v1/", "/", "//raft/v1/forward", "/raft/v2/hello"];
const bodies = new Map(
  ALL_CALLS.map(([name, { path }]) => {
    return [path, peerTargets.find((target) => target.name === `${name} request`)];
  }),
);

beforeAll(async () => {
  const limits = { headersTimeoutMs: 300, requestTimeoutMs: 400, keepAliveTimeoutMs: 300 };
  server = await lab.server({ limits });
});

afterAll(() => lab.close());

/** The headers are usually valid, so that the server decodes the body. */
function headersOf(mutator: Mutator): Record<string, string> {
  const { random } = mutator;
  const headers: Record<string, string> = {
    "content-type": MEDIA_TYPE,
    ...identityHeaders(identityOf(n1), n2, 0),
  };
  if (random.chance(80)) return headers;
  const name = random.pick(Object.keys(headers));
  if (random.chance(30)) delete headers[name];
  else headers[name] = random.pick(["", "n2", "n3", "2", "x".repeat(200), "a b", "\u00e9"]);
  return headers;
}

/** A path, and a body that is usually of the type for that path. */
function randomPeerRequest(mutator: Mutator): { readonly path: string; readonly body: Uint8Array } {
  const { random } = mutator;
  const path = random.pick(random.chance(90) ? validPaths : paths);
  const target = (random.chance(80) && bodies.get(path)) || random.pick([...bodies.values()]);
  return { path, body: target.next(mutator) };
}

async function sendRequests(total: number): Promise<void> {
  const mutator = new Mutator(new Prng(`${SEED}/peer`));
  const heap = new LeakDetector();
  const counts = new Map<number, number>();
  for (let sent = 0; sent < total; sent += 50) {
    for (let left = 50; left > 0; left--) {
      const { path: url, body } = randomPeerRequest(mutator);
      const payload = Buffer.from(body);
      const reply = await server.app.inject({
        method: mutator.random.pick(["POST", "POST", "POST", "POST", "PUT", "GET"]),
        url,
        headers: headersOf(mutator),
        payload,
      });
      const { statusCode } = reply;
      assert(KNOWN.has(statusCode), () => `${statusCode} at ${url}: ${payload.toString("hex")}`);
      counts.set(statusCode, (counts.get(statusCode) ?? 0) + 1);
    }
    assertPrototypesAreClean();
    heap.tick();
  }
  heap.end();
  for (const status of [200, 400, 404, 412]) expect(counts.get(status)).toBeGreaterThan(0);
}

function rawRequest(mutator: Mutator): Uint8Array {
  const { random } = mutator;
  const { path, body } = randomPeerRequest(mutator);
  const length = random.chance(90) ? body.length : random.pick([0, 1, 2 ** 31, 2 ** 53]);
  const lines = Object.entries(headersOf(mutator)).map(([name, value]) => `${name}: ${value}`);
  const first = `POST ${path} HTTP/1.1`;
  const head = [first, "host: x", `content-length: ${length}`, ...lines].join("\r\n");
  const bytes = Buffer.concat([Buffer.from(`${head}\r\n\r\n`, "latin1"), body]);
  return random.chance(40) ? mutator.bytes(bytes, bytes) : bytes;
}

async function exchange(bytes: Uint8Array): Promise<string> {
  const socket = connect(server.port, "127.0.0.1");
  let received = "";
  socket.setEncoding("latin1");
  socket.on("data", (text: string) => {
    received += text;
  });
  socket.end(bytes);
  await closed(socket);
  return received;
}

async function sendBytes(total: number): Promise<void> {
  const mutator = new Mutator(new Prng(`${SEED}/peer-raw`));
  const heap = new LeakDetector();
  let connections = 0;
  let responses = 0;
  const client = async () => {
    while (connections < total) {
      connections += 1;
      if (connections % 25 === 0) heap.tick();
      const bytes = Buffer.from(rawRequest(mutator));
      const text = await exchange(bytes);
      if (text === "") continue;
      responses += 1;
      const status = Number(/^HTTP\/1\.1 (\d{3}) /.exec(text)?.[1]);
      assert(KNOWN.has(status), () => `status ${status}: ${bytes.toString("latin1")}`);
    }
  };
  await Promise.all(Array.from({ length: SOCKETS }, client));
  heap.end();
  assertPrototypesAreClean();
  expect(responses).toBeGreaterThan(connections / 2);
  const { transport } = lab.transport();
  transport.setPeers(new Map([[n2, server.url]]));
  expect((await transport.calls.hello(n2, null, 60_000)).name).toBe(n2);
}

test("mutated peer requests get known statuses", () => sendRequests(sized(800, 12_000)));
test("the peer listener survives malformed HTTP on concurrent connections", () =>
  sendBytes(sized(150, 4_000)));
