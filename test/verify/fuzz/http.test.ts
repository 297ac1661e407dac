/**
 * Fuzzes the HTTP API of a real node. Every response must be a documented one, rejected requests
 * must change nothing, and the node must keep serving.
 */
import { connect } from "node:net";
import { afterAll, beforeAll, expect, test } from "vitest";
import { assert } from "../../../src/lib/assert.ts";
import { Prng } from "../../support/prng.ts";
import { STATUS_CODES } from "../../../src/http/errors.ts";
import type { Lab, LabNode } from "../../service/lab.ts";
import { closed } from "../../support/until.ts";
import { Site } from "../../http/site.ts";
import { sized } from "../../support/sized.ts";
import { Mutator } from "./mutator.ts";
import { type RandomRequest, randomRequest, rawRequest } from "./requests.ts";
import { assertPrototypesAreClean, LeakDetector } from "./runner.ts";

const SEED = process.env["FUZZ_SEED"] ?? "ci";
const ERROR_STATUSES: ReadonlySet<number> = new Set(Object.values(STATUS_CODES));
const SUCCESS_STATUSES: ReadonlySet<number> = new Set([200, 201, 204, 304]);
/** Only 500 indicates a bug. A 503 is possible, as a slow disk can depose even a single node. */
const BUG = 500;
const SOCKETS = 16;
/** A real bug reproduces on every retry. */
const TRIES = 4;
/** Longer than any wait that a generated request asks for. */
const EXCHANGE_MS = 10_000;
const ERROR_FIELDS = [
  ["code", "error", "retryable", "outcome", "leader", "term", "request_id", "details"],
].flat();

let site: Site;
let lab: Lab;
let node: LabNode;

beforeAll(async () => {
  const limits = { headersTimeoutMs: 300, requestTimeoutMs: 400, keepAliveTimeoutMs: 300 };
  ({ site, lab, node } = await Site.singleNode({ limits }));
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

function assertStatus(status: number, what: string): void {
  const isKnown = SUCCESS_STATUSES.has(status) || (ERROR_STATUSES.has(status) && status !== BUG);
  assert(isKnown, () => `status ${status}: ${what}`);
}

/** Checks the fields that every error response must have. */
function assertError(payload: string, what: string): { code: string; outcome: string } {
  const error = JSON.parse(payload) as { code: string; outcome: string };
  const fields = Object.keys(error).join();
  assert(fields === ERROR_FIELDS.join(), () => `unexpected error fields ${fields}: ${what}`);
  assert(Object.hasOwn(STATUS_CODES, error.code), () => `unknown code ${error.code}: ${what}`);
  return error;
}

/** A response's status, and a suspected bug (or null) that a concurrent change might explain. */
interface CheckedResponse {
  readonly status: number;
  readonly suspicion: string | null;
}

/** Retries a request whose result looks wrong, because a lease may have expired meanwhile. */
async function sendWithRetries(request: RandomRequest): Promise<number> {
  for (let left = TRIES; ; left--) {
    const { status, suspicion } = await sendAndCheck(request);
    if (suspicion === null) return status;
    assert(left > 0, () => `${suspicion}: ${JSON.stringify(request).slice(0, 2_000)}`);
  }
}

/** Injects a request without a socket, and checks the response and the store. */
async function sendAndCheck(request: RandomRequest): Promise<CheckedResponse> {
  const { method, path: url, body: payload } = request;
  const headers = Object.fromEntries(request.headers);
  const what = JSON.stringify(request).slice(0, 2_000);
  const { digest, revision } = node.store;
  const reply = await site.app.inject({ method: method as "GET", url, headers, payload });
  const { statusCode: status } = reply;
  assertStatus(status, what);
  if (status < 400) return { status, suspicion: null };
  assert(reply.payload !== "" || method === "HEAD", () => `an error without a body: ${what}`);
  // These responses have no JSON error body: /readyz responds in plain text.
  const isPlainText = reply.payload === "" || (status === 503 && url.startsWith("/readyz"));
  if (isPlainText) return { status, suspicion: null };
  const { code, outcome } = assertError(reply.payload, what);
  // A failed lock request changes the store, because it joins the queue and leaves it again.
  if (outcome !== "not_applied" || code === "LOCK_HELD") return { status, suspicion: null };
  if (node.store.revision !== revision)
    return { status, suspicion: "a refused request was applied" };
  // A failed condition goes through the log, but a malformed request must not.
  const isConditionFailure = [404, 409, 412].includes(status);
  const isInLog = !isConditionFailure && node.store.digest !== digest;
  return { status, suspicion: isInLog ? "a refused request was logged" : null };
}

async function sendRequests(total: number): Promise<void> {
  const mutator = new Mutator(new Prng(`${SEED}/inject`));
  const heap = new LeakDetector();
  const counts = new Map<number, number>();
  for (let sent = 0; sent < total; sent += 50) {
    for (let left = 50; left > 0; left--) {
      const status = await sendWithRetries(randomRequest(mutator)).catch((cause: unknown) => {
        if (isInjectorError(cause)) return 0;
        throw cause;
      });
      counts.set(status, (counts.get(status) ?? 0) + 1);
    }
    assertPrototypesAreClean();
    heap.tick();
  }
  heap.end();
  expect(counts.get(200)).toBeGreaterThan(0);
  expect(counts.get(400)).toBeGreaterThan(0);
  expect(counts.get(503) ?? 0).toBeLessThan(total / 2);
  expect(site.fatal).not.toHaveBeenCalled();
}

/** Whether the injector refused to send the request, so that the server never saw it. */
function isInjectorError(error: unknown): boolean {
  const { code, name } = error as { code?: unknown; name?: unknown };
  return name === "TypeError" && typeof code === "string" && /^ERR_(HTTP|INVALID)/.test(code);
}

/** Sends bytes on a new connection, and returns everything received until it closes. */
async function exchange(port: number, bytes: Uint8Array, isEnded: boolean): Promise<string> {
  const socket = connect(port, "127.0.0.1");
  let received = "";
  socket.setEncoding("latin1");
  socket.on("data", (text: string) => {
    received += text;
    // An event stream never ends by itself.
    if (/text\/event-stream[^]*event: progress/.test(received)) socket.destroy();
  });
  const timer = setTimeout(() => socket.destroy(), EXCHANGE_MS);
  socket.write(bytes);
  if (isEnded) socket.end();
  else socket.write("GET /livez HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
  await closed(socket);
  clearTimeout(timer);
  return received;
}

/** Checks that every response on a connection has a documented status, and counts them. */
function assertResponses(text: string, request: string): number {
  if (text === "") return 0;
  assert(/^HTTP\/1\.1 \d{3} /.test(text), () => `not an HTTP response: ${text.slice(0, 200)}`);
  const statuses = [...text.matchAll(/(?:^|\r\n\r\n|[}\n]|)HTTP\/1\.1 (\d{3}) /g)].map(([, s]) =>
    Number(s),
  );
  for (const status of statuses) if (status !== 100) assertStatus(status, request);
  return statuses.length;
}

async function sendBytes(total: number): Promise<void> {
  const mutator = new Mutator(new Prng(`${SEED}/raw`));
  const port = await site.listen();
  const heap = new LeakDetector();
  let connections = 0;
  let responses = 0;
  const client = async () => {
    while (connections < total) {
      connections += 1;
      if (connections % 25 === 0) heap.tick();
      const count = mutator.random.between(1, 3);
      const requests = Array.from({ length: count }, () => {
        return Buffer.from(rawRequest(mutator, randomRequest(mutator, "some")));
      });
      const bytes = Buffer.concat(requests);
      const text = await exchange(port, bytes, mutator.random.chance(30));
      responses += assertResponses(text, bytes.toString("latin1").slice(0, 2_000));
    }
  };
  await Promise.all(Array.from({ length: SOCKETS }, client));
  heap.end();
  assertPrototypesAreClean();
  expect(responses).toBeGreaterThan(connections / 2);
  expect(site.fatal).not.toHaveBeenCalled();
  const reply = await site.sendOverTcp("/livez");
  expect(reply.status).toBe(200);
  await expect.poll(() => site.listener.connectionCount).toBeLessThanOrEqual(1);
  await expect.poll(() => node.service.watches.count).toBe(0);
}

test("mutated requests get documented responses, and rejected ones change nothing", () =>
  sendRequests(sized(600, 8_000)));
test("the node survives malformed HTTP on concurrent connections", () =>
  sendBytes(sized(120, 1_500)));
