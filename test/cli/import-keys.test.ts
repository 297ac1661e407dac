/** An import accounts for every entry of its file. */
import { Buffer } from "node:buffer";
import { Readable } from "node:stream";
import { expect, onTestFinished, test } from "vitest";
import { readJsonLines } from "../../src/cli/dumps/json-lines.ts";
import { importKeys } from "../../src/cli/dumps/import-keys.ts";
import { Output } from "../../src/cli/output/output.ts";
import { Caller } from "../../src/client/transport/caller.ts";
import { clusterAndClient, urlsOf } from "../client/fixtures.ts";

test("a repeated key gets its last valid value, and each entry is counted", async () => {
  const { cluster, client, end } = await clusterAndClient({ size: 1 });
  onTestFinished(end);
  const lines = [
    '{"key":"a","value":"first"}',
    '{"key":"a","value":"last"}',
    '{"key":"b","value":"valid"}',
    '{"key":"b","value":"refused","ttl":1e15}',
  ];
  let printed = "";
  const caller = new Caller({ endpoints: urlsOf(cluster), timeoutMs: 60_000 });
  onTestFinished(() => caller.close());
  const session = {
    caller,
    output: new Output({ write: (text) => (printed += String(text)) }),
    warn: () => {},
  };
  const found = readJsonLines(Readable.from([Buffer.from(lines.join("\n"))]), "FILE");
  expect(await importKeys(session, found, new AbortController().signal)).toBe(6);
  expect(JSON.parse(printed)).toEqual({ imported: 3, left_out: 1 });
  expect([(await client.get("a"))?.value, (await client.get("b"))?.value]).toEqual([
    "last",
    "valid",
  ]);
});

test("an import that is refused after its first batch reports the keys that it wrote", async () => {
  const { cluster, client, end } = await clusterAndClient({ size: 1 });
  onTestFinished(end);
  await client.quotas.set("k/", { maxKeys: 150 });
  const caller = new Caller({ endpoints: urlsOf(cluster), timeoutMs: 60_000 });
  onTestFinished(() => caller.close());
  const warnings: string[] = [];
  const output = new Output({ write: () => {} });
  const session = { caller, output, warn: (text) => warnings.push(text) };
  const importFrom = (first: number) => {
    const lines = Array.from({ length: 200 }, (_, at) => `{"key":"k/${first + at}","value":""}\n`);
    const found = readJsonLines(Readable.from([Buffer.from(lines.join(""))]), "FILE");
    return importKeys(session, found, new AbortController().signal);
  };

  await expect(importFrom(0)).rejects.toMatchObject({ code: "NO_SPACE" });
  expect(await Array.fromAsync(client.listAll({ prefix: "k/" }))).toHaveLength(100);
  await expect(importFrom(200)).rejects.toMatchObject({ code: "NO_SPACE" });
  expect(warnings).toEqual([expect.stringContaining("stopped after 100 keys")]);
});
