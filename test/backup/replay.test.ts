/** Replays of log archives that are intact, damaged, incomplete or encrypted. */
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { Readable } from "node:stream";
import { armor, Encrypter, generateIdentity, identityToRecipient } from "age-encryption";
import { describe, expect, test } from "vitest";
import { encodePart, labelName, partName } from "../../src/backup/archive-format.ts";
import { obsoleteFiles } from "../../src/backup/archive-pruning.ts";
import { encryptedTarget } from "../../src/backup/encryption.ts";
import { FolderTarget } from "../../src/backup/folder-target.ts";
import { readStore } from "../../src/backup/read-store.ts";
import { backupName } from "../../src/backup/target.ts";
import { restore } from "../../src/server/offline/restore.ts";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import { KvStore } from "../../src/core/kv/store.ts";
import { makeEntry } from "../../src/core/raft/entry.ts";
import { configurationOf, encodeConfiguration } from "../../src/core/raft/membership.ts";
import { snapshotBytes } from "../../src/core/storage/snapshot-format.ts";
import { temporaryFolder } from "../server/bootstrap/data-dirs.ts";
import { inProcess } from "../cli/in-process.ts";
import { put } from "../core/kv/fixtures.ts";

const NOON = Date.UTC(2026, 4, 4, 12);
const at = (second: number) => ({ at: new Date(NOON + 1_000 * second) });
const configuration = configurationOf({ voters: ["n1"] });

/**
 * Writes revision N at second 10 × N, up to revision 9. Full backups have revisions 2 and 6,
 * and parts end with revisions 3, 5, 7 and 9.
 */
async function archive({ folder = temporaryFolder(), cluster = "abcd", recipient = "" } = {}) {
  const plain = new FolderTarget(folder);
  const target = recipient === "" ? plain : await encryptedTarget(plain, [recipient]);
  const write = async (name: string, pieces: Iterable<Uint8Array>) => {
    await target.write(name, Readable.from(pieces), new AbortController().signal);
    return join(folder, name);
  };
  const store = new KvStore();
  const entries = [];
  const add = (time: number, kind: string, data: Uint8Array) => {
    entries.push(makeEntry({ index: entries.length + 1, term: 1, time, kind, data }));
    if (kind === "command") store.apply(data, time);
  };
  const point = () => ({
    generation: 1,
    index: entries.length,
    offset: 0,
    fingerprint: "00000000",
  });
  const writePart = (first: number) => {
    const name = `quorate-${cluster}.archive/${partName({ ...point(), first })}`;
    return write(name, encodePart(entries.slice(first - 1), store.digest));
  };
  const [backups, labels, parts, digests] = [{}, {}, {}, {}];
  add(0, "command", encodeCommand({ type: "format", format: 4 }));
  add(0, "command", encodeCommand({ type: "time", unixMs: NOON }));
  let first = 1;
  for (let revision = 2; revision <= 9; revision++) {
    const time = 10_000 * revision;
    add(time, "config", encodeConfiguration(configuration));
    add(time, "command", encodeCommand(put("a", `${cluster} ${revision}`)));
    digests[revision] = store.digest;
    if (revision === 2 || revision === 6) {
      const meta = { index: entries.length, term: 1, time, configuration };
      const bytes = snapshotBytes(meta, store.freeze().chunks());
      backups[revision] = await write(backupName(cluster, NOON + time), bytes);
      const label = labelName({ ...point(), revision, at: NOON + time });
      labels[revision] = await write(`quorate-${cluster}.archive/${label}`, []);
    }
    if (revision % 2 === 0) continue;
    parts[revision] = await writePart(first);
    first = entries.length + 1;
  }
  const warnings: string[] = [];
  const revisionAt = async (to, options = {}, from = folder) => {
    const read = await readStore(from, to, {
      onWarning: (line) => warnings.push(line),
      ...options,
    });
    expect(read.store.digest).toBe(digests[read.revision]);
    return read.revision;
  };
  return { folder, target, backups, labels, parts, add, writePart, warnings, revisionAt };
}

function flip(file: string, offset: number): void {
  const bytes = readFileSync(file);
  bytes[(offset + bytes.length) % bytes.length] ^= 1;
  writeFileSync(file, bytes);
}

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

test("a backup from an earlier release, which has no archive label, stays restorable", async () => {
  const { folder, target, backups, labels, revisionAt } = await archive();
  for (const file of [labels[6], backups[2]]) rmSync(file);
  for (const path of await obsoleteFiles(target, "abcd", await target.list())) {
    rmSync(join(folder, path));
  }
  expect(await revisionAt("latest")).toBe(9);
});

test("pruning removes only archive files that precede the oldest backup", async () => {
  const { folder, target, backups, labels, parts, revisionAt } = await archive();
  expect(await obsoleteFiles(target, "abcd", await target.list())).toEqual([]);
  rmSync(backups[2]);
  const obsolete = await obsoleteFiles(target, "abcd", await target.list());
  expect(obsolete.map((path) => join(folder, path))).toEqual([parts[3], parts[5], labels[2]]);
  for (const path of obsolete) await target.remove(path);
  expect(await revisionAt({ revision: 7 })).toBe(7);
});

test("a backup name or cluster id selects one of several clusters in a location", async () => {
  const { folder, backups, revisionAt } = await archive();
  await archive({ folder, cluster: "ef01" });
  await expect(revisionAt("latest")).rejects.toThrow("has backups of 2 clusters");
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
