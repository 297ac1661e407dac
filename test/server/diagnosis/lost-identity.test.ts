/** What a directory tells about its cluster when the identity is lost. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { PEERS_FILE, PeerRegistry } from "../../../src/core/driver/identity.ts";
import { makeEntry } from "../../../src/core/raft/entry.ts";
import { configurationOf, encodeConfiguration } from "../../../src/core/raft/membership.ts";
import { openStorage } from "../../../src/core/storage/open.ts";
import { EMPTY_WRITE } from "../../../src/core/storage/wal.ts";
import { waitUntilDurable, withLockedDisk } from "../../../src/server/bootstrap/offline-disk.ts";
import { recover } from "../../../src/server/offline/recover.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { contentsOf, filesIn } from "../bootstrap/data-dirs.ts";

const NOOP = { kind: "noop", data: new Uint8Array() };

/** Creates the directory of n1 with one log entry, and without an identity file. */
async function directoryOf(peers: readonly string[], content = NOOP) {
  const dataDir = temporaryFolder();
  await withLockedDisk(dataDir, async (disk) => {
    const { wal } = openStorage(disk, { segmentBytesMax: 1e6 });
    const entries = [makeEntry({ index: 1, term: 1, time: 0, ...content })];
    const hardState = { term: 1, vote: null };
    await waitUntilDurable((done) => wal.write({ ...EMPTY_WRITE, hardState, entries }, done));
    const registry = new PeerRegistry(disk);
    for (const id of peers) {
      const peer = { incarnation: id, since: 0, start: 0 };
      await waitUntilDurable((done) => registry.record(id, peer, done));
    }
  });
  return dataDir;
}

const recovered = (dataDir: string, beforeEntry?: number) =>
  recover({ name: "n1", dataDir }, { beforeEntry, onLoss: () => {} });

test.each([
  [["n2"], "members .n2. may have"],
  [["n2", "n3"], "members .n2, n3. may have"],
])("recover refuses a founder that knows %j but has no configuration", async (peers, advice) => {
  const dataDir = await directoryOf(peers);
  const before = filesIn(dataDir);
  await expect(recovered(dataDir)).rejects.toThrow(new RegExp(`${advice}.* --before-entry 2 `));
  expect(filesIn(dataDir)).toEqual(before);
  expect(await recovered(dataDir, 2)).toMatchObject({ lastIndex: 1 });
  expect((await contentsOf(dataDir)).identity).toMatchObject({ id: "n1", voters: 1 });
});

test("recover accepts a node whose known peers were removed", async () => {
  const data = encodeConfiguration(configurationOf({ voters: ["n1"] }));
  const dataDir = await directoryOf(["n2", "n3"], { kind: "config", data });
  expect(await recovered(dataDir)).toMatchObject({ lastIndex: 1 });
});

test("a damaged peers.json does not prevent the recovery", async () => {
  const dataDir = await directoryOf([]);
  writeFileSync(join(dataDir, PEERS_FILE), "damaged");
  expect(await recovered(dataDir)).toMatchObject({ lastIndex: 1 });
});

test.each([
  ["removed node", {}],
  ["leaving node", { outgoing: ["n1", "n2"] }],
  ["learner", { learners: ["n1"] }],
])("recover does not take a %s for the only voter", async (_what, others) => {
  const data = encodeConfiguration(configurationOf({ voters: ["n2"], ...others }));
  const dataDir = await directoryOf(["n2", "n3"], { kind: "config", data });
  await expect(recovered(dataDir)).rejects.toThrow("The other members (n2)");
});

test.each([
  ["a peer's name", ["n1", "n2", "n3"], ["n2", "n3"], "n2", "belongs to node n1"],
  ["an unknown name", ["n1", "n2", "n3"], [], "typo", "does not belong to typo"],
  ["another name for a lone node", ["n1"], [], "typo", "belongs to node n1"],
])("recover --before-entry refuses %s", async (_what, voters, peers, name, message) => {
  const data = encodeConfiguration(configurationOf({ voters }));
  const dataDir = await directoryOf(peers, { kind: "config", data });
  const options = { beforeEntry: 2, onLoss: () => {} };
  await expect(recover({ name, dataDir }, options)).rejects.toThrow(message);
});
