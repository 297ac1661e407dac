/** A node adds nothing to its archive because of a listing that is outdated, or of another log. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import {
  archiveFolder,
  labelName,
  sortKeyOf,
  startName,
} from "../../src/backup/layout/archive-format.ts";
import { FolderTarget } from "../../src/backup/targets/folder-target.ts";
import { until } from "../support/until.ts";
import { start } from "./archiving-cluster.ts";

test("a listing that a stop has overtaken causes no further upload", async () => {
  const [listed, response] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  let delayedKey: string | null = null;
  const names = Reflect.get(FolderTarget.prototype, "names");
  const uploads = vi.spyOn(FolderTarget.prototype, "write");
  vi.spyOn(FolderTarget.prototype, "names").mockImplementation(async function (folder, after) {
    const result = await names.call(this, folder, after);
    if (after !== delayedKey) return result;
    delayedKey = null;
    listed.resolve();
    await response.promise;
    return result;
  });
  onTestFinished(() => void vi.restoreAllMocks());
  const cluster = await start(["n1"], { settings: { surveyMs: 100 } });
  onTestFinished(() => response.resolve());
  const archiver = cluster.archivers.get("n1");
  const ticks = vi.spyOn(archiver, "tick");
  await cluster.writeArchived();
  delayedKey = sortKeyOf((await cluster.listing()).parts.at(-1));
  await listed.promise;

  const revision = await cluster.write();
  await archiver.flush(Promise.resolve(), 60_000);
  uploads.mockClear();
  response.resolve();
  await Promise.all(ticks.mock.results.map(({ value }) => value));

  expect(uploads.mock.calls.map(([name]) => name)).toEqual([]);
  expect(archiver.lagMs).toBe(0);
  await cluster.expectRestorable(revision);
});

test("a node does not fill a gap that follows an entry of another log", async () => {
  const cluster = await start(["n1"]);
  await cluster.writeArchived(5);
  const end = (await cluster.listing()).parts.at(-1);
  // The member that began generation 3 lacked the end of generation 2, and so saw no rollback.
  const label = { ...end, offset: 0, revision: 1 };
  const marks = [
    labelName({
      ...label,
      generation: 2,
      index: end.index - 2,
      fingerprint: "00000000",
      at: 1_000,
    }),
    startName({ generation: 3, isFork: false }),
    labelName({ ...label, generation: 3, at: 2_000 }),
  ];
  for (const name of marks.toReversed())
    writeFileSync(join(cluster.folder, archiveFolder("abcd"), name), "");
  cluster.restart("n1");
  await cluster.write();
  const generations = async () => (await cluster.listing()).parts.map((part) => part.generation);
  await until("the archive continues", async () => (await generations()).includes(3));
  expect(await generations()).not.toContain(2);
});
