/** The startup decision, as a table and over all combinations of its input. */
import { expect, test } from "vitest";
import {
  decideStartup,
  type DirectoryContents,
} from "../../../src/server/bootstrap/directory/startup-decision.ts";

const EMPTY: DirectoryContents = {
  top: "none",
  member: null,
  layout: null,
  etcd: "none",
  oldConversion: null,
  foreignFile: null,
};
const COMMANDS = {
  serve: { convertsEtcdData: false, joins: false },
  "serve --join": { convertsEtcdData: false, joins: true },
  etcd: { convertsEtcdData: true, joins: false },
  "etcd existing": { convertsEtcdData: true, joins: true },
};
const guarded = { member: "none", layout: 3, etcd: "retired" } as const;
const running = { ...guarded, member: "complete" } as const;
const converted = { top: "complete", etcd: "data" } as const;

const TABLE: [keyof typeof COMMANDS, Partial<DirectoryContents>, string][] = [
  ["serve", {}, "create top"],
  ["serve --join", {}, "join top"],
  ["serve", { top: "complete" }, "open top"],
  ["serve --join", { top: "complete" }, "open top"],
  ["serve", { top: "complete", foreignFile: "a" }, "open top"],
  ["serve", { foreignFile: "a" }, "refuse foreign-file"],
  ["serve --join", { top: "joining", foreignFile: "a" }, "refuse foreign-file"],
  ["serve", { top: "joining" }, "refuse was-joining"],
  ["serve --join", { top: "joining" }, "join top"],
  ["serve", { top: "no-identity" }, "refuse no-identity"],
  ["serve", running, "open member"],
  ["serve", { ...converted, oldConversion: "unchanged" }, "repair migrate"],
  ["serve", { ...running, top: "migrating" }, "repair migrate"],

  // For a new member, the guard is written first.
  ["etcd", {}, "repair retire-etcd"],
  ["etcd", { member: "none" }, "repair retire-etcd"],
  ["etcd", guarded, "create member"],
  ["etcd", { ...guarded, foreignFile: "a" }, "create member"],
  ["etcd existing", { ...guarded, foreignFile: "a" }, "join member"],
  ["etcd", { ...guarded, member: "joining" }, "refuse was-joining"],
  ["etcd", running, "open member"],
  ["etcd existing", running, "open member"],
  ["etcd", { ...guarded, member: "no-identity" }, "refuse no-identity"],
  ["etcd", { ...running, layout: 4 }, "refuse newer-layout"],
  ["etcd", { ...running, layout: 2 }, "repair update-layout"],
  ["serve", { ...running, layout: 2 }, "repair update-layout"],
  ["etcd", { ...running, isGuardIncomplete: true }, "repair update-layout"],
  ["etcd", { ...running, etcd: "none" }, "repair retire-etcd"],
  ["etcd", { ...running, layout: null }, "repair retire-etcd"],
  ["etcd", { ...running, etcd: "data" }, "refuse etcd-beside-member"],

  // Until etcd's files are retired, they hold the member's current data.
  ["etcd", { etcd: "data" }, "convert"],
  ["etcd existing", { etcd: "data" }, "convert"],
  ["etcd", { etcd: "data", member: "complete" }, "convert"],
  ["etcd", { etcd: "retiring", member: "complete" }, "repair retire-etcd"],
  ["etcd", { etcd: "retiring" }, "repair unblock-etcd"],
  ["etcd", { etcd: "log-only" }, "refuse etcd-log-only"],
  ["etcd", { member: "complete" }, "refuse etcd-data-gone"],

  // Directories of version 0.2.0, quorate serve and quorate restore
  ["etcd", { top: "complete" }, "repair migrate"],
  ["etcd existing", { top: "joining" }, "repair migrate"],
  ["etcd", { top: "complete", etcd: "log-only", oldConversion: "unchanged" }, "repair migrate"],
  ["etcd", { ...converted, oldConversion: "unchanged" }, "repair migrate"],
  ["etcd", { ...converted, oldConversion: "unchanged", member: "complete" }, "repair migrate"],
  ["etcd", { ...converted, oldConversion: "unfinished" }, "repair set-aside"],
  ["etcd", { ...converted, oldConversion: "restored" }, "repair set-aside"],
  ["etcd", { ...converted, oldConversion: "changed" }, "refuse etcd-ran-again"],
  ["etcd", converted, "refuse etcd-beside-top"],
  ["etcd", { ...running, top: "complete" }, "refuse two-nodes"],
  ["etcd", { ...guarded, top: "complete", member: "no-identity" }, "refuse two-nodes"],
  ["etcd", { top: "abandoned", etcd: "data" }, "repair set-aside"],
];

test.for(TABLE)(
  "startup decision of quorate %s for a directory with %j: %s",
  ([command, contents, expected]) => {
    const decision = decideStartup({ ...EMPTY, ...contents }, COMMANDS[command]);
    expect(Object.values(decision).join(" ")).toBe(expected);
  },
);

function everyDirectory(): DirectoryContents[] {
  const files = ["none", "joining", "no-identity", "complete"];
  const choices = {
    top: [...files, "migrating", "abandoned"],
    member: [...files, null],
    layout: [null, 2, 3, 4],
    etcd: ["none", "data", "log-only", "retiring", "retired"],
    oldConversion: [null, "unfinished", "unchanged", "restored", "changed"],
  };
  return Object.entries(choices).reduce(
    (all, [key, values]) => all.flatMap((one) => values.map((value) => ({ ...one, [key]: value }))),
    [EMPTY],
  );
}

test("quorate etcd never starts without the guard, and never ignores existing data", () => {
  for (const settings of [COMMANDS.etcd, COMMANDS["etcd existing"]]) {
    const starts = everyDirectory().flatMap((contents) => {
      const decision = decideStartup(contents, settings);
      return "location" in decision ? [{ ...contents, ...decision }] : [];
    });
    expect(starts.length).toBeGreaterThan(1);
    for (const start of starts) {
      expect(start).toMatchObject({ location: "member", top: "none", layout: 3, etcd: "retired" });
      expect(start.action === "open").toBe(start.member === "complete");
      expect(start.member).not.toBe("no-identity");
    }
  }
});
