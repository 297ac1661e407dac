/** Locations with several timelines: lines of restores, forks and rollbacks. */
import { readdirSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { extname, join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { findFork } from "../../src/backup/layout/archive-survey.ts";
import { FolderTarget } from "../../src/backup/targets/folder-target.ts";
import { readStore } from "../../src/backup/reading/read-store.ts";
import { beginningOf, listTimelines } from "../../src/backup/layout/timelines.ts";
import { formatChoices } from "../../src/cli/arguments/choices.ts";
import { inProcess } from "../cli/in-process.ts";
import { key } from "../core/kv/fixtures.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { archive, at, flip } from "./sample-archive.ts";
import { firstCluster } from "./sample-timelines.ts";

async function valueAt(from, to, options = {}) {
  return Buffer.from((await readStore(from, to, options)).store.get(key("k")).value).toString();
}

async function warningsOf(from, to, options = {}) {
  const lines = [];
  await readStore(from, to, { ...options, onWarning: (line) => lines.push(line) });
  return lines.join("\n");
}

const jsonLines = (text) =>
  text
    .split("\n")
    .filter(Boolean)
    .map((line) => JSON.parse(line));
const iso = (second) => at(second).at.toISOString();

/** Runs each command that a refusal offers, and returns the revisions that they restore. */
async function revisionsOffered(folder, to) {
  const { code, stderr } = await inProcess(["restore", folder, `--to=${to}`, "--dry-run"]);
  expect(code).toBe(3);
  const revisions = [];
  for (const [, command] of stderr.matchAll(/^ {2}quorate (.*)$/gm))
    revisions.push(JSON.parse((await inProcess(command.split(" "))).stdout).revision);
  return revisions;
}

/** A file system's clock may be too coarse to order the files of a test. */
const storeLast = (file) => utimesSync(file, new Date(), new Date(Date.now() + 60_000));

async function line({ keeps = false } = {}) {
  const a = firstCluster();
  const b = await a.restore("bb", { revision: 2 }, { at: 100, keeps });
  b.write("b1", "b2");
  const c = await b.restore("cc", "latest", { at: 200, keeps });
  c.write("c1");
  return { a, b, c, folder: a.folder };
}

describe("a line of restores", () => {
  test.for([false, true])(
    "gives the state of the cluster that was running (kept: %s)",
    async (keeps) => {
      const { folder } = await line({ keeps });
      const points = [
        "latest",
        at(205),
        at(115),
        at(105),
        at(25),
        { revision: 2 },
        { revision: 4 },
      ];
      const values = await Promise.all(points.map((to) => valueAt(folder, to)));
      expect(values).toEqual(["c1", "b2", "b1", "a2", "a3", "a2", keeps ? "b2" : "a4"]);
    },
  );

  test("refuses a time between two clusters, and names the last state before it", async () => {
    const { a, folder } = await line();
    await expect(valueAt(folder, at(60))).rejects.toThrow(`use ${a.backup} with --to 4`);
  });

  test("refuses a time before a cluster that has lost its origin", async () => {
    const a = firstCluster();
    const b = await a.restore("bb", { revision: 2 }, { at: 100, keeps: true });
    const files = join(a.folder, "quorate-bb.archive");
    for (const name of readdirSync(files))
      if (!/\.(log|label)$/.test(name)) rmSync(join(files, name));
    await expect(valueAt(b.backup, at(25))).rejects.toThrow(/begins with revision 2 at .*:01:40/);
    expect(await valueAt(a.backup, at(25))).toBe("a3");
    expect(await valueAt(b.backup, at(100))).toBe("a2");
    const timelines = await listTimelines(new FolderTarget(a.folder));
    expect(timelines.map((each) => beginningOf(each, 1))).toEqual([0, at(100).at.getTime()]);
  });

  test("warns about what a choice leaves out", async () => {
    const { a, c, folder } = await line();
    expect(await warningsOf(folder, "latest")).toBe("");
    expect(await warningsOf(a.backup, "latest")).toContain("cluster cc, restored from bb");
    expect(await warningsOf(c.backup, undefined)).toContain("with --to latest");
    expect((await inProcess(["inspect", c.backup])).stderr).toContain("has later writes");
    expect(await warningsOf(folder, at(25))).toContain("earlier timeline of cluster aa");
    expect(await warningsOf(folder, "latest", { cluster: "dd" })).toContain("this is cluster dd");
    expect(await valueAt(folder, "latest", { cluster: "bb" })).toBe("b2");
    expect(await valueAt(folder, "latest", { ignored: ["cc"] })).toBe("b2");
  });

  test("keeps revisions rising, although earlier restores are ahead of the clock", async () => {
    const { a, c } = await line();
    vi.setSystemTime(Date.UTC(2025, 0, 1));
    onTestFinished(() => void vi.useRealTimers());
    const dataDir = temporaryFolder();
    await inProcess(["restore", a.backup, "--data-dir", dataDir]);
    const { stdout } = await inProcess(["inspect", dataDir, "--from", "2"]);
    const bump = Number(/"bump".*?"revision":(\d+)/.exec(stdout)[1]);
    expect(bump).toBeGreaterThan((await readStore(c.backup, "latest")).revision);
  });

  test("includes restores from single files, although their clusters wrote later", async () => {
    const a = firstCluster();
    const b = await a.restore("bb", "file", { at: 100 });
    b.write("b1");
    (await b.restore("cc", "file", { at: 200 })).write("c1");
    const values = await Promise.all(["latest", at(25)].map((to) => valueAt(a.folder, to)));
    expect(values).toEqual(["c1", "a3"]);
  });

  test("includes a cluster whose clock is behind that of its parent", async () => {
    const a = firstCluster();
    (await a.restore("bb", "latest", { at: -1_000 })).write("b1");
    expect(await valueAt(a.folder, "latest")).toBe("b1");
  });

  test("is listed by inspect", async () => {
    const { stdout } = await inProcess(["inspect", (await line()).folder]);
    expect(jsonLines(stdout)).toMatchObject([
      { cluster: "aa", parent: null, replaced: true },
      { cluster: "bb", parent: "aa", replaced: true },
      { cluster: "cc", parent: "bb", replaced: false },
    ]);
  });
});

describe("a fork is refused with a working command for each side", () => {
  test("after two restores of one timeline", async () => {
    const a = firstCluster();
    await a.restore("bb", { revision: 2 }, { at: 100 });
    storeLast((await a.restore("cc", { revision: 3 }, { at: 200 })).backup);
    expect(await revisionsOffered(a.folder, "latest")).toEqual([1e9 + 3, 1e9 + 2]);
    expect(await valueAt(a.folder, "latest", { ignored: ["cc"] })).toBe("a2");
  });

  test("if the old cluster has written since the restore", async () => {
    const a = firstCluster();
    await a.restore("bb", "latest", { at: 100 });
    storeLast(a.write("a5")[0]);
    expect(await revisionsOffered(a.folder, "latest")).toEqual([5, 1e9 + 4]);
    const { stderr } = await inProcess(["restore", a.folder, "--dry-run"]);
    expect(stderr.match(/^For .*in use.*/gm)).toEqual([expect.stringContaining("For cluster aa")]);
  });

  test.for([false, true])(
    "if the idle old cluster has made a backup (before 0.6.0: %s)",
    async (isOldRelease) => {
      const a = firstCluster();
      await a.restore("bb", "latest", { at: 20, isOldRelease });
      storeLast(a.backUp());
      expect(await revisionsOffered(a.folder, "latest")).toEqual([4, 1e9 + 4]);
    },
  );

  test("if a file without a cluster id is restored beside a cluster that goes on", async () => {
    const a = firstCluster();
    const b = await a.restore("bb", "file", { at: 100 });
    storeLast(a.write("a5")[0]);
    expect(await revisionsOffered(a.folder, "latest")).toEqual([5, 1e9 + 1]);
    await expect(valueAt(b.backup, at(25))).rejects.toThrow("does not reach back");
  });

  test("after a rollback", async () => {
    const a = firstCluster();
    await a.rollBack(2, { at: 100, record: "fork" });
    expect(await revisionsOffered(a.folder, "latest")).toEqual([2, 4]);
    expect(await revisionsOffered(a.folder, iso(25))).toEqual([2, 3]);
  });

  test.for(["-uann:secret", "-u ann:secret", "--user=ann:secret"])(
    "without the password in %s",
    (user) => {
      const ambiguity = { argument: "b", choices: [{ label: "one", value: "b/a file" }] };
      expect(formatChoices(`undo b --from=b ${user}`.split(" "), ambiguity)).toMatch(
        /^For one:\n {2}quorate undo b --from 'b\/a file' (-u|--user) ann\n$/,
      );
    },
  );
});

test.for(["fork", "gap", "nothing"])(
  "both sides of a rollback are exact (recorded: %s)",
  async (record) => {
    const lost = firstCluster();
    const next = await lost.rollBack(2, { at: 100, record });
    next.write("n3", "n4", "n5");
    for (const to of [at(25), { revision: 3 }]) expect(await valueAt(lost.backup, to)).toBe("a3");
    for (const to of [at(115), { revision: 3 }]) expect(await valueAt(next.backup, to)).toBe("n3");
    expect([await valueAt(lost.backup, "latest"), await valueAt(next.backup, "latest")]).toEqual([
      "a4",
      "n5",
    ]);
  },
);

test.for([
  { record: "fork", lost: [] },
  { record: "fork", lost: [".start"] },
  { record: "fork", lost: [".label"] },
  { record: "fork", lost: [".start", ".label"] },
  { record: "gap", lost: [] },
  { record: "nothing", lost: [] },
])(
  "a time before a rollback is refused once that side is pruned (%o)",
  async ({ record, lost }) => {
    const pruned = firstCluster();
    const filesIn = (folder) =>
      readdirSync(folder, { recursive: true }).filter((name) => extname(name) !== ".archive");
    const earlier = filesIn(pruned.folder);
    const next = await pruned.rollBack(2, { at: 100, record });
    next.write("n3");
    for (const name of filesIn(next.folder))
      if (earlier.includes(name) || lost.includes(extname(name))) rmSync(join(next.folder, name));
    // The value was a3 at that time, but the backup after the rollback has only a2.
    await expect(valueAt(next.folder, at(25))).rejects.toThrow("does not reach back");
    expect(await valueAt(next.folder, at(100))).toBe("a2");
  },
);

test("a backup that has no label and a date in the future hides no time", async () => {
  const dateOf = (revision) => (revision === 2 ? 86_400_000 : 0);
  const { folder } = await archive({ dateOf });
  const [timeline] = await listTimelines(new FolderTarget(folder));
  const backups = timeline.backups.with(0, { ...timeline.backups[0], label: null, generation: 0 });
  expect(beginningOf({ ...timeline, backups }, 7)).toBe(0);
});

describe("a running node's advice at a fork", () => {
  const adviceOf = (folder, cluster) =>
    findFork({ target: new FolderTarget(folder), cluster, pause: async () => {} }, []);

  test("names all clusters that must be retired to end the fork", async () => {
    const a = firstCluster();
    const b = await a.restore("bb", "latest", { at: 100 });
    await b.restore("cc", "latest", { at: 200 });
    b.write("b1");
    expect(await adviceOf(a.folder, "bb")).toContain("begin with quorate-cc to another place");
    expect(await adviceOf(a.folder, "cc")).toContain("begin with quorate-aa or quorate-bb to");
    for (const name of readdirSync(a.folder).filter((each) => /^quorate-(aa|bb)/.test(each)))
      rmSync(join(a.folder, name), { recursive: true });
    expect(await adviceOf(a.folder, "cc")).toBeNull();
  });

  test("does not retire its own cluster after a rollback", async () => {
    const a = firstCluster();
    await a.rollBack(2, { at: 100, record: "fork" });
    expect(await adviceOf(a.folder, "aa")).toBe(
      `${a.folder} has a fork, so a restore needs the name of a backup to select this cluster. ` +
        "The other side is cluster aa (last full backup: 2026-05-04T12:00:00Z). " +
        "It is from before a rollback, and ends when its backups are pruned",
    );
  });
});

test("a rollback that an earlier release has archived needs no named backup", async () => {
  const a = firstCluster();
  (await a.rollBack(2, { at: 100, record: "nothing" })).write("n3");
  expect([await valueAt(a.folder, at(25)), await valueAt(a.folder, "latest")]).toEqual([
    "a3",
    "n3",
  ]);
});

test("a rollback that has lost its only label is not mixed with the earlier log", async () => {
  const a = firstCluster();
  const next = await a.rollBack(2, { at: 100, record: "fork" });
  const archived = join(a.folder, "quorate-aa.archive");
  for (const name of readdirSync(archived).filter((each) => /^(backup-)?000002-/.test(each)))
    rmSync(join(archived, name));
  expect(await valueAt(next.backup, "latest")).toBe("a2");
  expect(await valueAt(a.folder, { revision: 4 })).toBe("a4");
  await expect(valueAt(a.folder, "latest")).rejects.toThrow("use --to 4");
});

test("the sides of a rollback are not mixed if both have lost their labels", async () => {
  const a = firstCluster();
  const next = await a.rollBack(2, { at: 100, record: "fork" });
  next.write("n3", "n4", "n5");
  const last = a.backUp();
  const archived = join(a.folder, "quorate-aa.archive");
  for (const name of readdirSync(archived).filter((each) => each.endsWith(".label")))
    rmSync(join(archived, name));
  await expect(valueAt(last, "latest")).rejects.toThrow("use --to 4");
  expect(await valueAt(last, { revision: 4 })).toBe("a4");
  await expect(valueAt(a.folder, "latest")).rejects.toThrow("has 3 timelines");
});

test("a generation that has lost its start is not taken for a gap", async () => {
  const a = firstCluster();
  const archived = join(a.folder, "quorate-aa.archive");
  writeFileSync(join(archived, "generation-1-gap.start"), "");
  (await a.rollBack(4, { at: 100, record: "nothing" })).write("n5");
  expect(await valueAt(a.backup, "latest")).toBe("a4");
  expect(await valueAt(a.folder, "latest")).toBe("n5");
});

test("a rollback of a restored cluster is not taken for a gap if all starts are lost", async () => {
  const b = await firstCluster().restore("bb", "latest", { at: 100, keeps: true });
  b.write("b5");
  (await b.rollBack(5, { at: 200, record: "nothing" })).write("n6");
  expect(await valueAt(b.backup, "latest")).toBe("b5");
  expect(await valueAt(b.folder, "latest")).toBe("n6");
});

test.for([
  ["one after the other", 600_000, [1, 0]],
  ["side by side", 1_000, [0, 0]],
])("inspect needs the right key for two clusters that ran %s", async ([, delayMs, expected]) => {
  const [folder, keys] = [temporaryFolder(), temporaryFolder()];
  for (const cluster of ["aa", "bb"]) {
    const secret = await generateIdentity();
    writeFileSync(join(keys, cluster), secret);
    const dateOf = () => (cluster === "aa" ? 0 : delayMs);
    await archive({ folder, cluster, dateOf, recipient: await identityToRecipient(secret) });
  }
  const codeWith = async (name) =>
    (await inProcess(["inspect", folder, "--identity", join(keys, name)])).code;
  expect([await codeWith("aa"), await codeWith("bb")]).toEqual(expected);
});

describe("history --from", () => {
  async function history(folder, ...flags) {
    const { stdout, stderr } = await inProcess(["history", "k", "--from", folder, ...flags]);
    const changes = jsonLines(stdout);
    const searched = [...stderr.matchAll(/(?:from|to) revision (\d+)/g)].map(
      ([, number]) => +number,
    );
    return { changes, values: changes.map(({ value }) => value).join(), searched, stderr };
  }

  function compacted() {
    const a = firstCluster();
    for (const values of [
      ["a5", "a6"],
      ["a7", "a8"],
    ]) {
      a.write(...values);
      a.compact();
      a.backUp();
    }
    return a;
  }

  test("searches across compactions, and says which period it covered", async () => {
    const { folder } = compacted();
    const all = await history(folder);
    expect(all).toMatchObject({ values: "a2,a3,a4,a5,a6,a7,a8", searched: [2, 8] });
    expect(all.changes.map(({ time }) => time.slice(14, 19)).join()).toBe(
      "00:10,00:20,00:30,00:40,00:50,01:00,01:10",
    );
    expect((await history(folder, "--since", iso(25), "--to", "7")).values).toBe("a4,a5,a6,a7");
    expect(await history(folder, "--since", iso(55))).toMatchObject({
      values: "a7,a8",
      searched: [7, 8],
    });
    expect((await history(folder, "--since", "2", "--limit", "2")).values).toBe("a3,a4");
    expect((await history(folder, "--limit", "3")).changes).toEqual(all.changes.slice(-3));
  });

  test.for([(file) => rmSync(file), (file) => flip(file, -1)])(
    "continues after a gap (%#)",
    async (harm) => {
      const { folder, parts } = compacted();
      harm(parts[2]);
      expect(await history(folder)).toMatchObject({
        values: "a2,a3,a6,a7,a8",
        searched: [2, 3, 6, 8],
      });
    },
  );

  test("searches across restores", async () => {
    const { folder } = await line();
    expect((await history(folder)).values).toBe("a2,a3,a4,b1,b2,c1");
    expect((await history(folder, "--since", iso(25))).values).toBe("a4,b1,b2,c1");
    expect((await history(folder, "--since", "3")).values).toBe("a4,b1,b2,c1");
    const stderr = expect.stringContaining("discarded the revisions after 2");
    expect(await history((await line({ keeps: true })).folder)).toMatchObject({
      values: "a2,b1,b2,c1",
      stderr,
    });
  });

  test("does not mix the sides of a rollback that an earlier release has archived", async () => {
    const a = firstCluster();
    (await a.rollBack(2, { at: 100, record: "nothing" })).write("n3", "n4", "n5");
    const stderr = expect.stringContaining(a.backup);
    expect(await history(a.folder, "--since", iso(-5))).toMatchObject({
      values: "a2,n3,n4,n5",
      stderr,
    });
  });
});
