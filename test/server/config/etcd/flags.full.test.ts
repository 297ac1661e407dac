/** Compares the table of flags with the help text of the installed etcd. */
import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";
import { etcdFlags } from "../../../../src/server/config/etcd/flags.ts";

const help = spawnSync("etcd", ["--help"], { encoding: "utf8" });

test.skipIf(help.error !== undefined)("the flag table covers every etcd flag", () => {
  const text = help.stdout + help.stderr;
  const names = [...text.matchAll(/^ {2}--([a-z\d-]+)/gm)].map(([, name]) => name);
  expect(names.length).toBeGreaterThan(50);
  expect(names.filter((name) => !etcdFlags.has(name))).toEqual([]);
});
