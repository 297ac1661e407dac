/** Commands whose write is a replay that cannot return the values that it has read. */
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { afterAll, beforeAll, expect, test } from "vitest";
import { freePorts } from "../support/ports.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { CliFixture } from "./fixture.ts";
import { printed } from "./run.ts";

let cli: CliFixture;
let proxyUrl: string;

/** Responds to each write as a node does whose history no longer has the values. */
async function replay(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { method, url } = request;
  const body = method === "GET" ? undefined : await buffer(request);
  const headers = { "content-type": request.headers["content-type"] ?? "application/json" };
  const answer = await fetch(`${cli.endpoints}${url}`, { method, headers, body });
  const isReplay = answer.ok && "idempotency-key" in request.headers;
  const json = JSON.parse(await answer.text(), (name, value) =>
    isReplay && (name === "prev" || name === "items") ? undefined : value,
  );
  response.writeHead(answer.status, { "content-type": "application/json", "quorate-node": "n1" });
  response.end(JSON.stringify({ ...json, ...(isReplay && { values_omitted: true }) }));
}

const proxy = createServer((request, response) => void replay(request, response));

beforeAll(async () => {
  cli = await CliFixture.start();
  const [port] = await freePorts(1);
  await once(proxy.listen(port, "127.0.0.1"), "listening");
  proxyUrl = `http://127.0.0.1:${port}`;
});
afterAll(async () => {
  proxy.close().closeAllConnections();
  await cli.end();
});

const replayed = (args: readonly string[], input?: string) =>
  cli.call([...args, "-e", proxyUrl], { input });

const TAKE = [{ get: { key: "job" } }, { put: { key: "job", value: "taken" } }];
const NEVER = [{ key: "job", value: "other" }];

test.for([
  ["put job taken --prev -o table", undefined, "was applied"],
  ["put job taken --prev -o json", undefined, "was applied"],
  ["put job taken --prev -o raw", undefined, "was applied"],
  ["txn", { success: TAKE }, "the comparisons held"],
  ["txn -o raw", { compare: NEVER, failure: TAKE }, "the comparisons failed"],
] as const)("%s says that the write was applied, and prints no result", async (row) => {
  const [line, txn, text] = row;
  await cli.call(["put", "job", "invoice"]);
  const { code, stdout, stderr } = await replayed(line.split(" "), JSON.stringify(txn));
  const { value, revision } = printed(await cli.call(["get", "job"]));
  expect({ code, stdout, value }).toEqual({ code: 4, stdout: "", value: "taken" });
  expect(stderr).toContain(text);
  expect(stderr).toMatch(new RegExp(`applied.*revision ${String(revision)}\\b.*do not repeat`));
  expect(stderr).not.toContain("may have been applied");
});

test("push, undo and import read no values in their writes, so they succeed", async () => {
  const folder = temporaryFolder();
  writeFileSync(join(folder, "a"), "1");
  const pushed = printed(await replayed(["push", folder, "f/", "--yes"]));
  expect(pushed).toMatchObject({ created: 1 });
  const undone = await replayed(["undo", "f/", "--to", String(+pushed.revision - 1), "--yes"]);
  expect(printed(undone)).toMatchObject({ deleted: 1 });
  const imported = await replayed(["import", "json", "-"], '{"key": "i", "value": "v"}');
  expect(printed(imported)).toMatchObject({ imported: 1 });
});
