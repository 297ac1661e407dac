/** The replacement of a removed member's files, and the limit on their copies. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { memberPathsOf } from "../../../src/server/bootstrap/directory/member-directory.ts";
import {
  deleteOlderCopies,
  replaceBySuccessor,
} from "../../../src/server/bootstrap/directory/removed-data.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import {
  copyOf,
  crashAfter,
  create,
  expectGuard,
  hashesIn,
  migratedDirectory,
  NODE_FILES,
  prepare,
} from "./member-dirs.ts";

test("after a crash at any step, the node has its old files or its new ones", async () => {
  const source = await migratedDirectory();
  create(source, "member/rejoining/identity.json", "of the successor");
  const filesIn = (path: string) => hashesIn(path, NODE_FILES);
  const [old, successor] = ["quorate", "rejoining"].map((name) =>
    filesIn(join(source, "member", name)),
  );
  const outcomes = [];
  for (let count = 0, hasCrashed = true; hasCrashed; count++) {
    const [paths, warnings] = [memberPathsOf(copyOf(source)), []];
    const removed = { cluster: "c", epoch: 0 };
    hasCrashed = await crashAfter(count, (files) => replaceBySuccessor(paths, removed, files));
    expect([(await prepare(paths.dataDir, { warnings })).action, warnings]).toEqual(["open", []]);
    expectGuard(paths.dataDir);
    const isReplaced = filesIn(paths.quorate)["identity.json"] !== old["identity.json"];
    const aside = isReplaced ? join(paths.removed, "c-0") : paths.rejoining;
    const expected = isReplaced ? [successor, old] : [old, successor];
    expect([filesIn(paths.quorate), filesIn(aside)]).toEqual(expected);
    outcomes.push(isReplaced);
  }
  expect(outcomes).toEqual([false, false, false, true, true]);
});

test("only older copies from the node's own cluster are deleted", async () => {
  const paths = memberPathsOf(temporaryFolder());
  for (const name of ["c-0", "c-9", "c-10", "c-1-2", "other-3", "notes"]) {
    create(paths.removed, join(name, "identity.json"));
  }
  await deleteOlderCopies(paths, "c");
  expect(readdirSync(paths.removed).toSorted()).toEqual(["c-1-2", "c-10", "notes", "other-3"]);
});
