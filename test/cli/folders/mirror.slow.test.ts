/** A mirror that compares only the changed names ends where a comparison of everything would. */
import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { Folder } from "../../../src/cli/folders/folder.ts";
import { Mirror } from "../../../src/cli/folders/mirror.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { sized } from "../../support/sized.ts";
import { filesOf } from "./files.ts";

const OPTIONS = {
  beforeChange: async () => {},
  onDeleted: () => {},
  signal: new AbortController().signal,
};

function mirrorOf(folder: Folder, keys: ReadonlyMap<string, string>, deletes = true): Mirror {
  const mirror = new Mirror({ folder, deletes, includesIgnored: false, isExcluded: () => false });
  for (const [name, value] of keys) mirror.set(name, Buffer.from(value));
  return mirror;
}

const name = fc
  .tuple(fc.array(fc.constantFrom("a", "b"), { minLength: 1, maxLength: 3 }), fc.nat(5))
  .map(([segments, kind]) => segments.join("/") + (kind === 0 ? "/" : ""));
const revisions = fc.array(fc.dictionary(name, fc.constantFrom("", "1", "2", null, null)));

test("after any revisions, a new comparison finds nothing to do", async () => {
  const property = fc.asyncProperty(revisions, fc.boolean(), async (changes, deletes) => {
    const path = temporaryFolder();
    const keys = new Map([["anchor", "1"]]);
    const mirror = mirrorOf(new Folder(path), keys, deletes);
    for (const change of changes) {
      for (const [key, value] of Object.entries(change)) {
        mirror.set(key, value === null ? null : Buffer.from(value));
        if (value === null) keys.delete(key);
        else keys.set(key, value);
      }
      await mirror.write(OPTIONS);
      const { writes, removals } = mirrorOf(new Folder(path), keys, deletes).plan();
      expect({ writes, removals }).toEqual({ writes: [], removals: [] });
      if (deletes) expect(Object.fromEntries(keys)).toMatchObject(filesOf(path));
    }
  });
  await fc.assert(property, { seed: 1, numRuns: sized(60, 600) });
});

test("the file operations for one change do not depend on the number of keys", async () => {
  const callsWith = async (count: number): Promise<number[]> => {
    const folder = new Folder(temporaryFolder());
    const keys = new Map(Array.from({ length: count }, (_, at) => [`dir/f${at}`, "1"]));
    const mirror = mirrorOf(folder, keys);
    await mirror.write(OPTIONS);
    const [paths, lists] = [vi.spyOn(folder, "pathOf"), vi.spyOn(folder, "list")];
    for (const value of ["created", "updated", null]) {
      mirror.set("dir/new", value === null ? null : Buffer.from(value));
      const { writes, removals } = await mirror.write(OPTIONS);
      expect(writes.length + removals.length).toBe(1);
    }
    return [paths.mock.calls.length, lists.mock.calls.length];
  };
  const few = await callsWith(3);
  expect(few[1]).toBe(0);
  expect(await callsWith(300)).toEqual(few);
});
