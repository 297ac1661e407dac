/** The schedule of full backups, without a log archive and on a fake clock. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { backupName, parseBackupName } from "../../src/backup/targets/target.ts";
import { KvStore } from "../../src/core/kv/store.ts";
import { chunksOf, restore } from "../core/kv/fixtures.ts";
import { testJobs } from "../support/jobs.ts";
import { startArchiver } from "./scheduled-node.ts";

const MINUTE = 60_000;
const NOON = Date.UTC(2026, 4, 4, 12);

beforeEach(() => {
  const timers = ["setInterval", "setImmediate", "setTimeout", "clearTimeout"];
  vi.useFakeTimers({ now: NOON, toFake: ["Date", "performance", ...timers] });
});
afterEach(() => void vi.useRealTimers());

function start({ source = {}, settings = {}, files = new Set<string>(), target = {} } = {}) {
  const lines: string[] = [];
  const warnings: string[] = [];
  let index = 0;
  const begin = async () => ({
    position: { index: ++index, term: 1, time: 0 },
    revision: index,
    replacedBytes: () => 0,
    pieces: () => [],
    release() {},
  });
  const names = async (folder: string) =>
    [...files].flatMap((path) => (path.startsWith(folder) ? [path.split("/")[1]] : []));
  const archiver = startArchiver({
    source: { backups: { begin }, store: new KvStore(), ...source },
    target: {
      text: "there",
      recipients: "none",
      storedBytes: () => 1,
      names,
      list: async () => [...files].flatMap((name) => parseBackupName(name, 1) ?? []),
      write: async (name: string) => void files.add(name),
      remove: async (name: string) => void files.delete(name),
      ...target,
    },
    settings: { backupMs: 10 * MINUTE, partMs: 0, keep: 2, ...settings },
    jobs: testJobs(),
    lines,
    warnings,
  });
  const backups = () => [...files].filter((name) => name.endsWith(".backup"));
  return { archiver, lines, warnings, files, backups };
}

const pass = (minutes: number) => vi.advanceTimersByTimeAsync(minutes * MINUTE + 500);

test("a failed backup is retried with a backoff, even if the wall clock is set back", async () => {
  const write = vi.fn(() => Promise.reject(new Error("it is full")));
  const { lines } = start({ target: { write } });
  await pass(1);
  expect(lines).toEqual(["backup to there failed: it is full; retrying"]);
  vi.setSystemTime(Date.now() - 24 * 60 * MINUTE);
  await pass(30);
  expect(write.mock.calls.length).toBeGreaterThan(5);
  expect(write.mock.calls.length).toBeLessThan(10);
});

test("a restored cluster makes backups even if it may not list its parent's archive", async () => {
  const files = new Set([backupName("ef01", NOON)]);
  const origin = () => ({ cluster: "ef01", generation: 1, index: 5, revision: 5 });
  const names = async (folder: string) => {
    if (folder.includes("ef01")) throw Object.assign(new Error("denied"), { code: "EACCES" });
    return [...files].flatMap((path) => (path.startsWith(folder) ? [path.split("/")[1]] : []));
  };
  const { backups, warnings } = start({ files, source: { origin }, target: { names } });
  await vi.advanceTimersByTimeAsync(5 * MINUTE);
  expect(backups()).toHaveLength(2);
  expect(warnings).toEqual([expect.stringContaining("has a fork")]);
});

test("pruning continues past an old backup that cannot be removed", async () => {
  const [locked, old] = [0, 1_000].map((at) => backupName("abcd", at));
  const files = new Set([locked, old]);
  const remove = async (name: string) => {
    if (name === locked) throw new Error("it is locked");
    files.delete(name);
  };
  const { lines, backups } = start({ files, target: { remove }, settings: { keep: 1 } });
  await pass(2);
  expect(backups()).toEqual([locked, backupName("abcd", NOON + MINUTE)]);
  expect(lines).toContain(`cannot remove the old backup there/${locked}: it is locked`);
});

test("a node warns once if its backups disappear, and makes another", async () => {
  const { lines, files, backups } = start();
  await pass(2);
  files.clear();
  await pass(4);
  expect(lines.filter((line) => line.includes("have disappeared"))).toHaveLength(1);
  expect(backups()).toHaveLength(1);
});

test("a node warns each time that its share is unmounted, but not when it returns", async () => {
  const { lines, files } = start();
  let hidden: string[] = [];
  await pass(2);
  for (const expected of ["have disappeared", "are back", "have disappeared", "are back"]) {
    const shown = hidden;
    hidden = [...files];
    files.clear();
    for (const name of shown) files.add(name);
    await pass(2);
    expect(
      lines
        .splice(0)
        .join()
        .match(/have disappeared|are back/g),
    ).toEqual([expected]);
  }
});

test.for([true, false])("a stop checks for lost backups (they are lost: %s)", async (isLost) => {
  const { archiver, lines, files } = start();
  await pass(2);
  if (isLost) files.clear();
  await archiver.flush(Promise.resolve(), 10_000);
  expect(lines.join().includes("have disappeared")).toBe(isLost);
});

test("a stop does not warn of a backup that a peer has just replaced", async () => {
  const { archiver, warnings, files } = start();
  await pass(2);
  files.clear();
  files.add(backupName("abcd", NOON - MINUTE));
  await archiver.flush(Promise.resolve(), 10_000);
  expect(warnings).toEqual([]);
});

test.for([
  ["hangs", () => new Promise(() => {})],
  ["fails", () => Promise.reject(new Error("it is down"))],
])("a stop ends without a warning if its check %s", async ([, fault]) => {
  const list = vi.fn(async () => [parseBackupName(backupName("abcd", NOON), 1)]);
  const { archiver, lines } = start({ target: { list } });
  await pass(2);
  list.mockImplementation(fault);
  await Promise.all([archiver.flush(Promise.resolve(), 10 * MINUTE), pass(0.1)]);
  expect(lines).toEqual([]);
});

test("a node warns if an older copy replaces its location", async () => {
  const { lines, files } = start();
  await pass(2);
  const copy = [...files];
  await pass(12);
  files.clear();
  for (const name of copy) files.add(name);
  await pass(2);
  expect(lines.join()).toContain("have disappeared");
});

test("backups that a peer with a wrong clock has pruned cause no warning", async () => {
  const { files, backups } = start({ settings: { keep: 1 } });
  const { warnings } = start({ files, source: { rank: () => null } });
  await pass(3);
  const [first] = backups();
  vi.setSystemTime(NOON - 24 * 60 * MINUTE);
  await pass(25);
  expect(backups()).not.toContain(first);
  expect(warnings).toEqual([]);
});

test("a backup whose label hangs releases the state", async () => {
  const position = { index: 1, term: 1, time: 0 };
  const backup = { position, revision: 1, replacedBytes: () => 0, release: vi.fn() };
  const write = () => new Promise(() => {});
  start({ source: { backups: { begin: async () => backup } }, target: { write } });
  await pass(4);
  expect(backup.release).toHaveBeenCalled();
});

test("a new cluster makes no backup until its cluster id is set", async () => {
  let id = null;
  const { files, backups } = start({ source: { clusterId: () => id } });
  await pass(1);
  expect(files.size).toBe(0);
  id = "abcd";
  await pass(1);
  expect(backups()).toEqual([expect.stringMatching(/^quorate-abcd-/)]);
});

test("a backup dated a day ahead neither stops the schedule nor stays forever", async () => {
  const { backups, files } = start();
  vi.setSystemTime(NOON + 24 * 60 * MINUTE);
  await pass(1);
  vi.setSystemTime(NOON + MINUTE);
  await pass(25);
  expect(backups().map((name) => name.slice(13, 21))).toEqual(["20260504", "20260504"]);
  expect(files.size).toBe(8);
});

test.for([
  [3, 1],
  [11, 2],
])("a node that starts %i minutes after a backup leaves %i backups", async ([minutes, count]) => {
  const { backups, files } = start();
  await pass(1);
  expect(backups()).toHaveLength(1);
  vi.setSystemTime(Date.now() + minutes * MINUTE);
  const restarted = start({ files: new Set(files) });
  await pass(2);
  expect(restarted.backups()).toHaveLength(count);
});

test("if only the leader has a location, it warns, and keeps the full schedule", async () => {
  const { lines, backups } = start({
    source: { rank: () => 2, voters: () => 3 },
    settings: { backupMs: 360 * MINUTE },
  });
  await pass(8);
  expect([backups().length, lines[0]]).toEqual([1, expect.stringContaining("no other member")]);
  await pass(368);
  expect(backups()).toHaveLength(2);
});

test("a learner makes no backup, and warns if no voter makes one", async () => {
  const { lines, backups, archiver } = start({ source: { rank: () => null, voters: () => 3 } });
  await pass(11);
  expect([backups(), lines]).toEqual([[], [expect.stringContaining("no other member")]]);
  expect(archiver.restorableAgeMs).toBe(null);
});

describe("a backup that no majority has confirmed", () => {
  async function unconfirmed(peerMs = 500) {
    const files = new Set<string>();
    const source = { store: new KvStore(), peerMs, isConfirmed: vi.fn(() => false) };
    const write = async (name, content) => {
      await content.toArray();
      files.add(name);
    };
    const node = start({ files, source, target: { write } });
    await pass(1.5);
    expect(source.isConfirmed).toHaveBeenCalled();
    expect(node.backups()).toEqual([]);
    return { ...node, ...source };
  }

  test("is stored once the confirmation arrives", async () => {
    const { backups, isConfirmed } = await unconfirmed();
    isConfirmed.mockReturnValue(true);
    await pass(0);
    expect(backups()).toHaveLength(1);
  });

  test("waits for three rounds of the check, each of which may wait for a member", async () => {
    const { backups, warnings, isConfirmed } = await unconfirmed(MINUTE);
    await pass(3);
    isConfirmed.mockReturnValue(true);
    await pass(0);
    expect(backups()).toHaveLength(1);
    expect(warnings).toEqual([]);
  });

  test("fails with a warning, and is retried", async () => {
    const { backups, lines, isConfirmed } = await unconfirmed();
    await pass(1);
    expect(backups()).toEqual([]);
    expect(lines).toEqual([expect.stringContaining("failed: no majority has confirmed")]);
    isConfirmed.mockReturnValue(true);
    await pass(2);
    expect(backups()).toHaveLength(1);
  });

  test("is not confirmed by the state from a later snapshot", async () => {
    const { backups, lines, isConfirmed, store } = await unconfirmed();
    restore(store, chunksOf(new KvStore()));
    isConfirmed.mockReturnValue(true);
    await pass(0);
    expect(backups()).toEqual([]);
    expect(lines).toEqual([expect.stringContaining("a snapshot has replaced")]);
  });
});

test("a node removes old backups as soon as it no longer waits for a report", async () => {
  let reported = null;
  const { backups } = start({ source: { memberRetentions: () => reported } });
  await pass(45);
  expect(backups()).toHaveLength(5);
  reported = [{ keep: 3, periodMs: 0 }];
  // The next backup is not due yet.
  await pass(3);
  expect(backups()).toHaveLength(3);
});

describe("a node without recipients", () => {
  /** The files of a cluster that has made one encrypted backup, and has stopped. */
  async function encryptedFilesOf(cluster: string): Promise<Set<string>> {
    const source = { clusterId: () => cluster };
    const { files } = start({ source, target: { recipients: "0123abcd" } });
    await pass(1);
    vi.clearAllTimers();
    return files;
  }

  test.for([
    ["its cluster's newest backup", () => encryptedFilesOf("abcd"), false],
    ["the backup of the cluster before it", () => encryptedFilesOf("ef01"), false],
    ["a member's first backup", async () => new Set<string>(), true],
  ] as const)("uploads nothing if %s is encrypted", async ([, prepare, isEncryptedByPeer]) => {
    const files = await prepare();
    const before = [...files];
    const { lines } = start({ files, source: { isEncryptedByPeer: () => isEncryptedByPeer } });
    await pass(60);
    expect([...files]).toEqual(before);
    expect(lines).toEqual([
      expect.stringMatching(/^this node uploads nothing .* set --backup-recipient/),
      expect.stringMatching(/^no other member is making backups .* another --backup-to/),
    ]);
  });

  test("continues its own backups beside the encrypted ones of another cluster", async () => {
    const { files, backups } = start();
    await pass(1);
    const own = [...files];
    vi.clearAllTimers();
    const shared = new Set([...own, ...(await encryptedFilesOf("ef01"))]);
    const continued = start({ files: shared });
    await pass(15);
    expect(continued.backups()).toHaveLength(backups().length + 2);
  });
});
