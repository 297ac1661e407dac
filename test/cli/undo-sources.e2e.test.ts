/** `quorate undo` from an etcd snapshot and from an encrypted archive, and on `quorate etcd`. */
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { expect, onTestFinished, test } from "vitest";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { clientOf } from "../client/fixtures.ts";
import { fixtureOf, storeFrom } from "../etcd/files/fixtures.ts";
import { NodeProcess } from "../support/node-process.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";
import { CliFixture } from "./fixture.ts";
import { inProcess } from "./in-process.ts";

test("undo --from loads an etcd snapshot into an etcd-mode node, and is reversible", async () => {
  const folder = temporaryFolder();
  const [url, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const node = new NodeProcess([
    "etcd",
    `--data-dir=${join(folder, "data")}`,
    `--listen-client-urls=${url}`,
    `--advertise-client-urls=${url}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=default=${peer}`,
    "--max-request-bytes=8000000",
  ]);
  onTestFinished(() => node.kill());
  const client = clientOf({ endpoints: [url] });
  await until("the node is ready", async () => (await client.count().catch(() => null)) === 0);
  const undo = async (...args: string[]) => {
    const result = await inProcess([
      "undo",
      "--all-keys",
      "--yes",
      "--timeout",
      "60s",
      "-e",
      url,
      ...args,
    ]);
    expect(result.code, result.stderr).toBe(0);
    return JSON.parse(result.stdout.trim().split("\n").at(-1));
  };
  const { snapshot } = fixtureOf("3.4");
  const file = join(folder, "etcd.db");
  writeFileSync(file, snapshot);
  const { created, skipped, previous_revision: before } = await undo("--from", file);
  expect(created + skipped).toBe(storeFrom(snapshot).liveKeys);
  expect(created).toBeGreaterThan(0);
  expect(await client.count()).toBe(created);
  const unchanged = { created: 0, updated: 0, deleted: 0 };
  expect(await undo("--from", file)).toMatchObject({ ...unchanged, to_time: null });
  const { stdout } = await inProcess([
    "undo",
    "--all-keys",
    "--from",
    file,
    "--dry-run",
    "-o",
    "table",
    "-e",
    url,
  ]);
  expect(stdout).toMatch(/^To return to revision \d+ \(time unknown\) from /m);
  expect(await undo("--to", String(before))).toMatchObject({ deleted: created });
});

test("undo restores a prefix from an encrypted archive after a compaction", async () => {
  const [location, keyFile] = [temporaryFolder(), join(temporaryFolder(), "key.txt")];
  const identity = await generateIdentity();
  writeFileSync(keyFile, identity);
  const recipient = await identityToRecipient(identity);
  const settings = {
    "backup-to": location,
    "backup-log-every": "1s",
    "backup-recipient": recipient,
  };
  const cli = await CliFixture.start({ size: 1, settings });
  onTestFinished(() => cli.end());
  const client = clientOf({ endpoints: [cli.endpoints] });
  await client.put("a/1", "first");
  const hasBackup = () => readdirSync(location).some((name) => /\.backup(\.age)?$/.test(name));
  await until("there is a backup", hasBackup);
  const { revision } = await client.put("a/1", "good");
  await client.compact((await client.put("a/1", "wrong")).revision);
  const args = ["undo", "a/", "--from", location, "--to", String(revision), "--yes"];
  const withKey = async () => (await cli.call([...args, "--identity", keyFile])).code === 0;
  await until("the revision is archived", withKey);
  expect((await client.get("a/1"))?.value).toBe("good");
  const withoutKey = await cli.call(args);
  expect(withoutKey).toMatchObject({ code: 3, stderr: expect.stringContaining("--identity") });
});
