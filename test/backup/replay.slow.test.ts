/** Replays of log archives that are intact, damaged, incomplete or encrypted. */
import { existsSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { armor, Encrypter, generateIdentity, identityToRecipient } from "age-encryption";
import { describe, expect, test } from "vitest";
import { sealName } from "../../src/backup/layout/archive-format.ts";
import { prune } from "../../src/backup/writing/archive-pruning.ts";
import { encryptedTarget } from "../../src/backup/targets/encryption.ts";
import { FolderTarget } from "../../src/backup/targets/folder-target.ts";
import { readStore } from "../../src/backup/reading/read-store.ts";
import { restore } from "../../src/server/offline/restore.ts";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { inProcess } from "../cli/in-process.ts";
import { put } from "../core/kv/fixtures.ts";
import { archive, at, flip, NOON } from "./sample-archive.ts";

test("every revision can be restored by revision number and by time", async () => {
  const { revisionAt, warnings } = await archive();
  for (let revision = 2; revision <= 9; revision++) {
    expect(await revisionAt({ revision })).toBe(revision);
    if (revision > 2) expect(await revisionAt(at(10 * revision))).toBe(revision - 1);
    if (revision < 9) expect(await revisionAt(at(10 * revision + 1))).toBe(revision);
  }
  expect([await revisionAt("latest"), warnings]).toEqual([9, []]);
});

test("without --to, the newest full backup is read, with a warning about the archive", async () => {
  const { revisionAt, warnings } = await archive();
  expect(await revisionAt(undefined)).toBe(6);
  expect(warnings).toEqual([expect.stringContaining("the log archive has later writes")]);
});

test("a point outside the archive is refused, but a restore to a later time warns", async () => {
  const { folder, revisionAt, warnings } = await archive();
  const begins = "it begins with revision 2 at 2026-05-04T12:00:20Z";
  await expect(revisionAt(at(19))).rejects.toThrow(begins);
  await expect(revisionAt({ revision: 1 })).rejects.toThrow(begins);
  await expect(revisionAt({ revision: 10 })).rejects.toThrow("ends with revision 9");
  await expect(revisionAt({ at: new Date(Date.now() + 1e6) })).rejects.toThrow("in the future");
  await expect(revisionAt({ revision: 1_798_369_752 })).rejects.toThrow("use --to @1798369752");
  await expect(revisionAt(at(3_600))).rejects.toThrow("may lack later writes");
  const config = { name: "n1", dataDir: temporaryFolder(), peerUrl: "http://127.0.0.1:5001" };
  const onWarning = (line: string) => warnings.push(line);
  expect((await restore(folder, config, { to: at(3_600), onWarning })).revision).toBe(9);
  expect(warnings).toEqual([
    expect.stringContaining("ends with revision 9 at 2026-05-04T12:01:30Z"),
  ]);
});

test("restoring to a time during an outage excludes the writes after the outage", async () => {
  const { folder, add, writePart } = await archive();
  add(90_000, "command", encodeCommand({ type: "time", unixMs: NOON + 3_600_000 }));
  add(90_000, "command", encodeCommand(put("a", "after the outage")));
  await writePart(19);
  const config = { name: "n1", dataDir: temporaryFolder(), peerUrl: "http://127.0.0.1:5001" };
  const { revision, time } = await restore(folder, config, { to: at(1_000) });
  expect([revision, time]).toEqual([9, NOON + 90_000]);
});

test("a time in an outage excludes a backup in state format 7 from its very end", async () => {
  const { folder, add, backUp, writePart } = await archive();
  add(90_000, "command", encodeCommand({ type: "time", unixMs: NOON + 3_600_500 }));
  add(90_000, "command", encodeCommand(put("a", "after the outage")));
  await backUp(10, NOON + 3_600_000);
  add(95_000, "command", encodeCommand({ type: "format", format: 5 }));
  await backUp(11, NOON + 3_605_000);
  await writePart(19);
  expect((await readStore(folder, at(3_600), {})).revision).toBe(9);
});

test("without the log archive, restoring to a point between two backups is refused", async () => {
  const { backups, parts, revisionAt } = await archive();
  rmSync(dirname(parts[3]), { recursive: true });
  const lacks = `lacks the log entries after 4, before ${basename(backups[6])}`;
  for (const to of [at(55), { revision: 4 }]) await expect(revisionAt(to)).rejects.toThrow(lacks);
  expect([await revisionAt({ revision: 2 }), await revisionAt("latest")]).toEqual([2, 6]);
});

describe("a missing or damaged archive file", () => {
  const LAST = "The last state before that is revision 3 at 2026-05-04T12:00:30Z: use --to 3";

  test("is reported as a gap, and revisions on both sides can still be restored", async () => {
    const { parts, revisionAt } = await archive();
    rmSync(parts[5]);
    await expect(revisionAt(at(55))).rejects.toThrow(/lacks the log entries 7 to 10, /);
    await expect(revisionAt({ revision: 4 })).rejects.toThrow(LAST);
    expect([await revisionAt({ revision: 3 }), await revisionAt(at(30))]).toEqual([3, 2]);
    expect(await revisionAt("latest")).toBe(9);
  });

  test("is named in the error for any flipped bit or truncation", async () => {
    const { parts, revisionAt } = await archive();
    const intact = readFileSync(parts[5]);
    for (let offset = 0; offset < intact.length; offset += 5) {
      for (const damage of [flip, () => writeFileSync(parts[5], intact.subarray(0, offset))]) {
        writeFileSync(parts[5], intact);
        damage(parts[5], offset);
        const { message } = await revisionAt(at(55)).catch((error) => error);
        // A wrong digest does no harm, because the next part confirms the entries.
        if (message === undefined && damage === flip && offset >= 5 && offset < 13) continue;
        expect(message).toContain(parts[5]);
        expect(message).toContain(LAST);
      }
    }
  });

  test("fails a restore of the latest state, unless another file has those entries", async () => {
    const { parts, revisionAt, writePart } = await archive();
    flip(parts[9], -1);
    await expect(revisionAt("latest")).rejects.toThrow(`${parts[9]} is damaged`);
    await writePart(9);
    expect(await revisionAt("latest")).toBe(9);
  });

  test("is also detected if it was replaced by a file from a different log", async () => {
    const [own, other] = [await archive(), await archive({ cluster: "ef01" })];
    writeFileSync(own.parts[5], readFileSync(other.parts[5]));
    await expect(own.revisionAt(at(55))).rejects.toThrow("does not lead to the state");
  });
});

test("if a backup is damaged, the restore replays the archive from an older backup", async () => {
  const { backups, parts, revisionAt, warnings } = await archive();
  flip(backups[6], 100);
  expect(await revisionAt("latest")).toBe(9);
  expect(warnings).toEqual([`${backups[6]} is damaged: trying an older one`]);
  for (const revision of [7, 9]) rmSync(parts[revision]);
  await expect(revisionAt("latest")).rejects.toThrow("use --to 5");
  flip(backups[2], 100);
  await expect(revisionAt("latest")).rejects.toThrow(`${backups[6]} is damaged`);
});

test("a backup after the last part is the latest state, even if all labels are lost", async () => {
  const { backups, labels, parts, revisionAt } = await archive();
  for (const revision of [2, 6]) {
    const seal = { at: NOON + 10_000 * revision, bytes: statSync(backups[revision]).size };
    writeFileSync(join(dirname(parts[3]), sealName({ ...seal, recipients: "none" })), "");
  }
  for (const file of [labels[2], labels[6], parts[7], parts[9]]) rmSync(file);
  expect([await revisionAt("latest"), await revisionAt({ revision: 6 })]).toEqual([6, 6]);
});

test("a backup that the loss of the cluster has interrupted is no gap", async () => {
  const { backups, parts, revisionAt, warnings } = await archive();
  for (const file of [backups[6], parts[7], parts[9]]) rmSync(file);
  expect(await revisionAt("latest")).toBe(5);
  expect(warnings).toEqual([expect.stringContaining("unfinished backup had begun at revision 6")]);
});

describe("a generation whose backup is unfinished", () => {
  /** The first generation ends with revision 7, which is entry 14. The second has the rest. */
  async function unfinished(start: number, options = {}) {
    const sample = await archive();
    rmSync(sample.parts[9]);
    await sample.beginGeneration(start, options);
    return { ...sample, finish: () => sample.writePart(start + 1, 2) };
  }

  test.for([12, 14])("continues the previous one from entry %i", async (start) => {
    const { folder, revisionAt, finish } = await unfinished(start);
    expect(await revisionAt("latest")).toBe(7);
    await finish();
    const points = ["latest", { revision: 8 }, at(85)];
    expect(await Promise.all(points.map((to) => revisionAt(to)))).toEqual([9, 8, 8]);
    const report = JSON.parse((await inProcess(["inspect", folder])).stdout);
    expect(report).toMatchObject({ periods: [{ to: { revision: 9 } }], gaps: [], damage: [] });
    const { stdout } = await inProcess(["history", "a", "--from", folder]);
    expect(stdout).toContain("abcd 9");
  });

  test("is no gap if it began in the same second as the newest backup", async () => {
    const { revisionAt } = await unfinished(14, { at: NOON + 60_000 });
    expect(await revisionAt("latest")).toBe(7);
  });

  test.for([
    ["entries are missing", 16, {}],
    ["its log differs", 14, { bumpRevision: 1 }],
    ["it is a fork", 14, { isFork: true }],
  ])("is a gap if %s", async ([, start, options]) => {
    const { revisionAt, finish } = await unfinished(start, options);
    await finish();
    await expect(revisionAt("latest")).rejects.toThrow("use --to 7");
  });
});

const pruneTo = (target, keep: number) =>
  prune({ target, cluster: "abcd", pause: async () => {} }, [{ keep, periodMs: 0 }], {
    signal: new AbortController().signal,
  });

test("a backup from an earlier release, which has no archive label, stays restorable", async () => {
  const { target, backups, labels, revisionAt } = await archive();
  rmSync(labels[6]);
  rmSync(backups[2]);
  await pruneTo(target, 1);
  expect(await revisionAt("latest")).toBe(9);
});

test("the backups that an error offers can be pasted, and a missing one is named", async () => {
  const { folder, backups, revisionAt } = await archive();
  await archive({ folder, cluster: "ef01" });
  const { stderr } = await inProcess(["restore", folder, "--dry-run"]);
  expect(stderr).toContain(`\n  quorate restore ${backups[6]} --dry-run\n`);
  await expect(revisionAt(at(1), { cluster: "abcd" })).rejects.toThrow("another timeline");
  const config = { name: "n1", dataDir: temporaryFolder(), peerUrl: "http://127.0.0.1:5001" };
  await expect(restore(basename(backups[6]), config, { to: "latest" })).rejects.toThrow(
    /no such file|does not exist/,
  );
});

test("pruning removes only archive files that precede the oldest backup", async () => {
  const { target, backups, labels, parts, revisionAt } = await archive();
  const files = [backups, labels, parts].flatMap((each) => Object.values(each));
  const removed = () => files.filter((file) => !existsSync(file));
  await pruneTo(target, 2);
  expect(removed()).toEqual([]);
  await pruneTo(target, 1);
  expect(removed()).toEqual([backups[2], labels[2], parts[3], parts[5]]);
  expect(await revisionAt({ revision: 7 })).toBe(7);
});

test("a backup with a date in the future keeps its place in the log", async () => {
  const { target, backups, revisionAt } = await archive({
    dateOf: (revision) => (revision === 2 ? 1e12 : 0),
  });
  expect([await revisionAt(undefined), await revisionAt("latest")]).toEqual([6, 9]);
  expect(await revisionAt(at(45))).toBe(4);
  await pruneTo(target, 1);
  expect([2, 6].map((revision) => existsSync(backups[revision]))).toEqual([false, true]);
});

test("a misdated backup that has lost its label does not displace the newest one", async () => {
  const { target, backups, labels, revisionAt } = await archive({
    dateOf: (revision) => (revision === 2 ? 1e12 : 0),
  });
  rmSync(labels[2]);
  await pruneTo(target, 1);
  expect(existsSync(backups[6])).toBe(true);
  await expect(revisionAt("latest")).rejects.toThrow("specify the backup to restore");
  expect(await revisionAt("latest", {}, backups[6])).toBe(9);
});

test("such a backup still restores the revisions before the next one", async () => {
  const dateOf = (revision) => (revision === 2 ? 600_000 : 0);
  const { labels, revisionAt } = await archive({ dateOf });
  rmSync(labels[2]);
  expect([await revisionAt({ revision: 4 }), await revisionAt("latest")]).toEqual([4, 9]);
});

test("a clock that was ahead for one write is corrected, or its time is refused", async () => {
  const { add, writePart, revisionAt, digests, store } = await archive();
  const write = (time: number) => {
    add(time, "command", encodeCommand(put("a", `at ${time}`)));
    digests[store.revision] = store.digest;
  };
  add(91_000, "command", encodeCommand({ type: "time", unixMs: NOON + 151_000 }));
  write(92_000);
  add(93_000, "command", encodeCommand({ type: "time", unixMs: NOON + 93_000 }));
  for (const time of [100_000, 110_000, 200_000]) write(time);
  await writePart(19);
  expect([await revisionAt(at(92.5)), await revisionAt(at(105))]).toEqual([10, 11]);
  await expect(revisionAt(at(152.5))).rejects.toThrow("choose a revision from 10 to 12");
});

test("a time that a clock has skipped is refused if its correction may be lost", async () => {
  const { add, writePart, revisionAt, digests, store } = await archive();
  add(91_000, "command", encodeCommand({ type: "time", unixMs: NOON + 900_000 }));
  digests[9] = store.digest;
  await writePart(19);
  expect(await revisionAt(at(105))).toBe(9);
  add(93_000, "command", encodeCommand({ type: "time", unixMs: NOON + 93_000 }));
  add(100_000, "command", encodeCommand(put("a", "after the hole")));
  await writePart(21);
  await expect(revisionAt(at(105))).rejects.toThrow(/clock was wrong.*is revision 9/);
  expect(await revisionAt(at(85))).toBe(8);
});

test("the wrong digest of a diverged writer is ignored once a later part matches", async () => {
  const { parts, revisionAt } = await archive();
  flip(parts[3], 6);
  expect([await revisionAt({ revision: 4 }), await revisionAt(at(35))]).toEqual([4, 3]);
  flip(parts[9], 6);
  await expect(revisionAt("latest")).rejects.toThrow(`${parts[9]} does not lead to the state`);
});

test("a replay frees compacted history as it goes", async () => {
  const { folder, add, writePart } = await archive();
  const success = Array.from({ length: 128 }, (_, n) => ({
    ...put(`k${n}`, "v"),
    lease: { kind: "none" },
  }));
  for (let left = 50; left > 0; left--)
    add(90_000, "command", encodeCommand({ type: "txn", compares: [], success, failure: [] }));
  add(90_000, "command", encodeCommand({ type: "compact", revision: 59 }));
  await writePart(19);
  expect((await readStore(folder, "latest")).store.purge(1)).toBe(0);
});

test("a named backup selects its own cluster, if another one has the same id", async () => {
  const first = await archive();
  const twin = await archive({ folder: first.folder, generation: 2, dateOf: () => 600_000 });
  expect(await first.revisionAt("latest", {}, first.backups[2])).toBe(9);
  expect(await twin.revisionAt("latest", {}, twin.backups[2])).toBe(2e9 + 8);
  expect([first.warnings, twin.warnings]).toEqual([
    [expect.stringContaining("also has the writes")],
    [expect.stringContaining("may have been rolled back")],
  ]);
});

test("an empty folder points to the other nodes", async () => {
  await expect(readStore(temporaryFolder(), at(1))).rejects.toThrow("look on the other nodes");
});

test("restore --dry-run replays the archive, and writes nothing", async () => {
  const { folder } = await archive();
  const dataDir = join(temporaryFolder(), "n1");
  const to = at(55).at.toISOString();
  const { stdout } = await inProcess([
    "restore",
    folder,
    "--to",
    to,
    "--dry-run",
    "--data-dir",
    dataDir,
  ]);
  expect(JSON.parse(stdout)).toMatchObject({
    revision: 5,
    time: "2026-05-04T12:00:50Z",
    dry_run: true,
  });
  expect(existsSync(dataDir)).toBe(false);
});

test("a backup name or cluster id selects one of several clusters in a location", async () => {
  const { folder, backups, revisionAt } = await archive();
  await archive({ folder, cluster: "ef01" });
  await expect(revisionAt("latest")).rejects.toThrow("has 2 timelines");
  expect(await revisionAt({ revision: 4 }, {}, backups[6])).toBe(4);
  expect(await revisionAt("latest", { cluster: "abcd" })).toBe(9);
});

test("a lone backup file is readable at past revisions, but restore --to refuses it", async () => {
  const { backups } = await archive();
  const file = join(temporaryFolder(), "monday.backup");
  writeFileSync(file, readFileSync(backups[6]));
  expect((await readStore(file, at(45))).revision).toBe(4);
  await expect(readStore(file, at(75))).rejects.toThrow("ends with revision 6 at");
  await expect(readStore(file, { revision: 7 })).rejects.toThrow("has only revisions 1 to 6");
  const flags = ["--name", "n1", "--data-dir", `${file}.data`];
  const { stderr } = await inProcess(["restore", file, "--to", "4", ...flags]);
  expect([stderr, existsSync(`${file}.data`)]).toEqual([
    expect.stringContaining("--to needs"),
    false,
  ]);
});

describe("an encrypted backup location", () => {
  async function encrypted() {
    const key = await generateIdentity();
    const identityFile = join(temporaryFolder(), "key.txt");
    writeFileSync(identityFile, `\ufeff# old\r\n${await generateIdentity()}\r\n\r\n${key}\r\n`);
    return { key, identityFile, ...(await archive({ recipient: await identityToRecipient(key) })) };
  }

  test("stores no plaintext values, and can be read only with the right key", async () => {
    const { key, identityFile, backups, parts, revisionAt } = await encrypted();
    for (const file of [backups[6], parts[7]])
      expect(readFileSync(file).includes("abcd")).toBe(false);
    expect(await revisionAt(at(55), { identityFile })).toBe(5);
    await expect(revisionAt("latest")).rejects.toThrow("is encrypted: give its secret key");
    const refusal = async (text: string) => {
      writeFileSync(identityFile, text);
      return (await revisionAt("latest", { identityFile }).catch((error) => error)).message;
    };
    expect(await refusal(await generateIdentity())).toContain("is not encrypted to any key in");
    expect(await refusal("# none\n")).toContain("contains no secret key");
    expect(await refusal(`\n${key.slice(0, -1)}`)).toMatch(/^line 2 of \S+ is not a secret key/);
  });

  test("gives clear errors for an encrypted identity file and for an inline key", async () => {
    const { key, identityFile, revisionAt } = await encrypted();
    const encrypter = new Encrypter();
    encrypter.setScryptWorkFactor(1);
    encrypter.setPassphrase("secret");
    const locked = await encrypter.encrypt(key);
    for (const content of [locked, armor.encode(locked)]) {
      writeFileSync(identityFile, content);
      await expect(revisionAt("latest", { identityFile })).rejects.toThrow("age --decrypt");
    }
    const { message } = await revisionAt("latest", { identityFile: key }).catch((error) => error);
    expect(message).toContain("needs a file");
    expect(message).not.toContain(key);
  });

  test("names an armored file as such", async () => {
    const { identityFile, backups } = await encrypted();
    writeFileSync(backups[6], armor.encode(readFileSync(backups[6])));
    await expect(readStore(backups[6], undefined, { identityFile })).rejects.toThrow("armored");
  });

  test("can be read by quorate du", async () => {
    const { identityFile, backups } = await encrypted();
    const { stdout } = await inProcess(["du", "--file", backups[6], "--identity", identityFile]);
    expect(JSON.parse(stdout)).toMatchObject({ prefix: "a", keys: 1 });
  });

  test("reports a damaged archive file by name", async () => {
    const { identityFile, parts, revisionAt } = await encrypted();
    flip(parts[9], -1);
    await expect(revisionAt("latest", { identityFile })).rejects.toThrow(`${parts[9]} is damaged`);
  });

  test("holds backups that quorate inspect can verify", async () => {
    const { identityFile, backups } = await encrypted();
    const inspect = () =>
      inProcess(["inspect", backups[6], "--identity", identityFile, "-o", "json"]);
    const summary = { type: "backup", revision: 6, keys: 1, time: "2026-05-04T12:01:00Z" };
    expect(JSON.parse((await inspect()).stdout)).toMatchObject(summary);
    flip(backups[6], -1);
    expect(await inspect()).toMatchObject({ code: 1, stderr: expect.stringContaining("damaged") });
  });

  test("refuses a secret key as a recipient, and does not print it", async () => {
    const key = await generateIdentity();
    const { message } = await encryptedTarget(new FolderTarget("."), [key]).catch((error) => error);
    expect(message).toContain("needs public keys");
    expect(message).not.toContain(key);
  });
});
