/** The timeouts and sizes of the transactions of `undo` and `push`, as a proxy sees them. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import { respond, serve } from "../client/scripted-node.ts";
import { CliFixture } from "./fixture.ts";

const VALUE = "x".repeat(500_000);
const DEFAULT_TIMEOUT_MS = 5_000;
/** The fixture sets a long timeout otherwise. */
const UNSET = { env: { QUORATE_TIMEOUT: undefined } };
let cli: CliFixture;
let client: QuorateClient;

beforeAll(async () => {
  cli = await CliFixture.start();
  client = new QuorateClient({ endpoints: [cli.endpoints], timeoutMs: 60_000 });
});

afterAll(async () => {
  await client.close();
  await cli.end();
});

/** Forwards requests to the node, and records the transactions. */
async function recordingProxy({ timesOut = false } = {}) {
  const transactions: { operations: number; timeoutMs: number }[] = [];
  const forward = async (response: ServerResponse, body: string) => {
    const { method, url: path, headers } = response.req;
    if (path === "/v1/txn") {
      const timeoutMs = Number(headers["quorate-timeout-ms"]);
      transactions.push({ operations: JSON.parse(body).success.length, timeoutMs });
      const timeout = { code: "COMMIT_TIMEOUT", error: "too late", outcome: "unknown" };
      // Like a node, it waits for most of the timeout. The client retries an early error.
      if (timesOut) return sleep(0.75 * timeoutMs).then(() => respond(response, timeout, 504));
    }
    const content = body !== "" && { body, headers: { "content-type": "application/json" } };
    const result = await fetch(cli.endpoints + path, { method, ...content });
    response.writeHead(result.status, { "quorate-node": "n1" }).end(await result.text());
  };
  const url = await serve((response, body) => void forward(response, body));
  return { transactions, flags: ["--yes", "--endpoints", url] };
}

/** Writes and deletes large values, and returns the command that restores them. */
async function undoOfDelete(prefix: string, count: number): Promise<string[]> {
  for (let n = 0; n < count; n++) await client.put(`${prefix}${n}`, VALUE);
  const { revision } = await client.deletePrefix(prefix);
  return ["undo", prefix, "--to", String(revision - 1)];
}

test("an undo stays one transaction, and waits longer for a larger one", async () => {
  const { transactions, flags } = await recordingProxy();
  for (const count of [2, 6]) {
    const undo = await undoOfDelete(`whole${count}/`, count);
    expect(await cli.run([...undo, ...flags], UNSET)).toMatchObject({ code: 0 });
  }
  expect(transactions.map(({ operations }) => operations)).toEqual([2, 6]);
  expect(transactions[0].timeoutMs).toBeGreaterThan(DEFAULT_TIMEOUT_MS);
  // The transaction has as much time as three batches with the default timeout.
  expect(transactions[1].timeoutMs).toBeGreaterThan(3 * DEFAULT_TIMEOUT_MS);
});

test.each([
  ["a flag", ["--timeout", "5s"], UNSET.env],
  ["a variable", [], { QUORATE_TIMEOUT: "5s" }],
])("a timeout that %s sets does not grow", async (_source, timeout, env) => {
  const { transactions, flags } = await recordingProxy();
  await cli.run([...(await undoOfDelete("set/", 3)), ...flags, ...timeout], { env });
  expect(transactions[0].timeoutMs).toBeLessThan(DEFAULT_TIMEOUT_MS);
});

test("undo --no-atomic sends batches of 1 MiB", async () => {
  const { transactions, flags } = await recordingProxy();
  const undo = await undoOfDelete("parts/", 5);
  expect(await cli.call([...undo, ...flags, "--no-atomic"])).toMatchObject({ code: 0 });
  expect(transactions.map(({ operations }) => operations)).toEqual([2, 2, 1]);
  expect((await client.list({ prefix: "parts/", keysOnly: true })).items).toHaveLength(5);
});

test.each([
  { count: 3, more: [], isNamed: true },
  { count: 2, more: [], isNamed: false },
  { count: 3, more: ["--no-atomic"], isNamed: false },
])(
  "a timeout names --no-atomic only if that would help: $count keys, $more",
  async ({ count, more, isNamed }) => {
    const { transactions, flags } = await recordingProxy({ timesOut: true });
    const undo = await undoOfDelete("late/", count);
    const { code, stderr } = await cli.call([...undo, ...flags, ...more, "--timeout", "6s"]);
    expect(code).toBe(4);
    expect(stderr.includes("--no-atomic")).toBe(isNamed);
    // The other transactions only wait for the first, and have one operation.
    expect(transactions.filter(({ operations }) => operations > 1)).toHaveLength(1);
  },
);

test("a push waits longer for its check of the largest value, and for its write", async () => {
  const folder = mkdtempSync(join(tmpdir(), "push-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const name of ["a", "b", "c"]) writeFileSync(join(folder, name), VALUE);
  const { transactions, flags } = await recordingProxy();
  expect(await cli.run(["push", folder, "pushed/", ...flags], UNSET)).toMatchObject({ code: 0 });
  expect(transactions.map(({ operations }) => operations)).toEqual([1, 3]);
  for (const { timeoutMs } of transactions) expect(timeoutMs).toBeGreaterThan(DEFAULT_TIMEOUT_MS);
});
