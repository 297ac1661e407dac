/** `quorate inspect`: etcd snapshots, and which fields of log entries it shows. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { printEntries } from "../../src/cli/inspect/directory-output.ts";
import { Output } from "../../src/cli/output/output.ts";
import { boltRecord, writeBolt } from "../../src/etcd/files/bolt-writer.ts";
import { keyRecordOf } from "../../src/etcd/files/records.ts";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { fixtureOf, storeFrom, VERSIONS } from "../etcd/files/fixtures.ts";
import { commandOf } from "../core/kv/commands.ts";
import { apply } from "../core/kv/fixtures.ts";
import { inProcess } from "./in-process.ts";

function inspect(bytes, given = {}) {
  const file = join(temporaryFolder(), "etcd.db");
  writeFileSync(file, bytes);
  return inProcess(["inspect", file], given);
}

test.for(VERSIONS)("reports the resource requirements of an etcd %s snapshot", async (version) => {
  const { snapshot } = fixtureOf(version);
  const { code, stdout } = await inspect(snapshot);
  const [report, store] = [JSON.parse(stdout), storeFrom(snapshot)];
  expect(code).toBe(0);
  expect(report).toMatchObject({
    convertible: true,
    problem: null,
    revision: store.revision,
    keys: store.liveKeys,
    leases: 2,
    users: 3,
  });
  for (const [reported, flags] of [
    [report.quota_bytes, {}],
    [report.quota_backend_bytes, { countsLikeEtcd: true }],
  ]) {
    apply(store, { type: "quota", bytes: 1e9, isDiskLow: false, keepsHistory: true, ...flags });
    expect(reported).toBeGreaterThanOrEqual(store.usedBytes);
    expect(reported).toBeLessThan(1.1 * store.usedBytes);
  }
  expect(report.quota_backend_bytes).toBeLessThan(snapshot.length);
  expect(report.memory_bytes).toBeGreaterThan(2 * report.quota_bytes);
  expect(report.disk_bytes).toBeGreaterThan(2 * report.quota_bytes);
});

test("prints the report as text at a terminal", async () => {
  const { stdout } = await inspect(fixtureOf("3.7").snapshot, { terminal: true });
  expect(stdout.split("\n")).toEqual([
    expect.stringMatching(/etcd\.db can be converted\.$/),
    expect.stringMatching(/^Data: +revision \d+, \d+ keys, 2 leases, 3 users$/),
    expect.stringMatching(/^Memory: +at least 42 MB, 512 MB recommended$/),
    expect.stringMatching(/^Disk: +needs \d+ MB of free space/),
    expect.stringMatching(/^Quota: +\d+ kB of --quota-backend-bytes, or \d+ kB of --quota-bytes$/),
    "",
  ]);
});

test("names data that cannot be converted, and exits with 1", async () => {
  const key = `\u001b${"k".repeat(5_000)}`;
  const put = {
    key,
    stored: Buffer.from("v"),
    version: 1,
    createRevision: 2,
    modRevision: 2,
    prev: null,
  };
  const buckets = new Map([
    ["key", () => [keyRecordOf(put, 0)]],
    ["meta", () => [boltRecord("term", new Uint8Array(8))]],
  ]);
  const database = Buffer.concat(Array.from(writeBolt(buckets), (pages) => Buffer.from(pages)));
  const { code, stdout } = await inspect(database, { terminal: true });
  expect(code).toBe(1);
  expect(stdout).toMatch(/cannot be converted: .* of 5001 bytes \(at most 4096\).*\nMemory:/);
  expect(stdout).not.toContain("\u001b");
});

test("reports a snapshot that is truncated or has a wrong checksum as damaged", async () => {
  const { snapshot } = fixtureOf("3.7");
  snapshot[snapshot.length - 1] ^= 1;
  for (const bytes of [snapshot, snapshot.subarray(0, 10_000), snapshot.subarray(0, 30)]) {
    const { code, stdout } = await inspect(bytes);
    expect(code).toBe(1);
    expect(JSON.parse(stdout)).toMatchObject({
      convertible: false,
      memory_bytes: null,
      problem: expect.stringContaining("damaged"),
    });
  }
});

async function shown(command): Promise<string> {
  let text = "";
  const entries = [{ index: 1, term: 1, kind: "command", data: encodeCommand(command) }];
  await printEntries(entries, new Output({ write: (line) => (text += line) }));
  return text;
}

test.for([
  { type: "addBcrypt", user: "ann", passwordHash: "SECRET", bcrypt: "SECRET" },
  { type: "addUser", user: "ann", passwordHash: "SECRET" },
  { type: "addToken", user: "ann", hash: "SECRET", purpose: null, ttlMs: 1 },
])("redacts the hashes in a $type command", async (change) => {
  const author = { user: "root", authRevision: 1, token: "SECRET" };
  const text = await shown({ type: "as", author, command: { type: "auth", change } });
  expect(text).toContain('"user":"ann"');
  expect(text).not.toContain("SECRET");
});

test("hides only the secret fields of commands", async () => {
  const commands = await fc.sample(commandOf(fc.constant({ type: "clock" })), {
    seed: 1,
    numRuns: 300,
  });
  const texts = await Promise.all(commands.map(shown));
  const hidden = texts.flatMap((text) => text.match(/\w+(?=":"\(hidden\))/g) ?? []);
  expect(hidden.filter((name) => !["password_hash", "hash", "token"].includes(name))).toEqual([]);
});
