/** `quorate inspect` on intact, damaged and encrypted backup locations. */
import { rmSync, truncateSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { expect, test } from "vitest";
import { inProcess } from "../cli/in-process.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { archive, flip } from "./sample-archive.ts";

async function inspect(folder: string, ...flags: string[]) {
  const { stdout, code } = await inProcess(["inspect", folder, "-o", "json", ...flags]);
  const reports = stdout
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  const periods = reports[0].periods.map(({ from, to }) => [from.revision, to.revision]);
  return { ...reports[0], code, periods, clusters: new Set(reports.map(({ cluster }) => cluster)) };
}

test("an intact location has one period for each cluster", async () => {
  const { folder } = await archive();
  await archive({ folder, cluster: "ef01" });
  const intact = { code: 0, periods: [[2, 9]], gaps: [], damage: [], unverified_files: 0 };
  expect(await inspect(folder)).toMatchObject({ ...intact, clusters: new Set(["abcd", "ef01"]) });
  const { stdout } = await inProcess(["inspect", folder, "-o", "table"]);
  expect(stdout).toMatch(/\n {2}from revision 2 \(2026-05-0\S+\) to revision 9 .*\nNo damage/);
});

test.for([
  ["a missing part", (file: string) => rmSync(file), "the log entries 7 to 10 are missing"],
  ["a flipped bit", (file: string) => flip(file, -3), "is damaged"],
  ["an empty part", (file: string) => truncateSync(file), "it has no header"],
])("%s splits the period, and exits with 1", async ([, harm, text]) => {
  const { folder, parts } = await archive();
  harm(parts[5]);
  expect(await inspect(folder)).toMatchObject({
    code: 1,
    periods: [
      [2, 3],
      [6, 9],
    ],
    gaps: [{ after: { revision: 3 }, before: { revision: 6, time: "2026-05-04T12:01:00Z" } }],
    damage: [expect.stringContaining(text)],
  });
});

test("a damaged backup is reported, although an older one covers its period", async () => {
  const { folder, backups } = await archive();
  flip(backups[6], 100);
  const damage = [expect.stringContaining(basename(backups[6]))];
  expect(await inspect(folder)).toMatchObject({ code: 1, periods: [[2, 9]], damage });
});

test("a last part with a wrong digest is found by the replay", async () => {
  const { folder, parts } = await archive();
  flip(parts[9], 6);
  const damage = [expect.stringContaining("does not lead to the state")];
  expect(await inspect(folder)).toMatchObject({ code: 1, damage });
});

test("an archive without any backup exits with 1", async () => {
  const { folder, backups } = await archive();
  for (const file of Object.values(backups)) rmSync(file);
  expect(await inProcess(["inspect", folder])).toMatchObject({ code: 1 });
});

test("without the secret key, it counts the files that it could not verify", async () => {
  const [key, identityFile] = [await generateIdentity(), join(temporaryFolder(), "key")];
  writeFileSync(identityFile, key);
  const { folder, parts } = await archive({ recipient: await identityToRecipient(key) });
  expect(await inspect(folder)).toMatchObject({
    code: 0,
    periods: [[2, null]],
    unverified_files: 6,
  });
  expect(await inspect(folder, "--identity", identityFile)).toMatchObject({
    code: 0,
    periods: [[2, 9]],
    unverified_files: 0,
  });
  const wrong = join(temporaryFolder(), "wrong");
  writeFileSync(wrong, await generateIdentity());
  expect(await inspect(folder, "--identity", wrong)).toMatchObject({ code: 1, damage: [] });
  flip(parts[9], -1);
  expect(await inspect(folder, "--identity", identityFile)).toMatchObject({
    code: 1,
    periods: [[2, 7]],
  });
  rmSync(parts[5]);
  expect(await inspect(folder)).toMatchObject({ code: 1 });
});
