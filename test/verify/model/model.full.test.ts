/**
 * Explores three nodes exhaustively within small bounds. Raft's safety invariants (docs/TESTING.md)
 * must hold, and every planted bug must be found.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { spawnSync } from "node:child_process";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import { type Exploration, Explorer } from "./explorer.ts";
import type { PlantedBug } from "./node-model.ts";
import { type Scenario, scenarios } from "./scenarios.ts";

/** About twice the size of the largest scenario. */
const STATES_MAX = 1_000_000;
/** Generous enough for a busy machine. */
const TIMEOUT_MS = 600_000;
const root = join(import.meta.dirname, "../../..");

function scenario(name: string): Scenario {
  return must(
    scenarios.find((each) => each.name === name),
    name,
  );
}

describe("the safety invariants hold in every reachable state", () => {
  test.each(scenarios)(
    "in the scenario with $name",
    ({ name, options }) => {
      const found = new Explorer(options).run({ states: STATES_MAX });
      console.info(`${name}: ${found.states} states, ${found.steps} steps, depth ${found.depth}`);
      expect(found.violation).toBeNull();
      expect(found.complete).toBe(true);
      // Guards against an exploration that is too shallow to prove anything.
      expect(found.leaders).toBeGreaterThanOrEqual(2);
      expect(found.committed).toBeGreaterThanOrEqual(2);
    },
    TIMEOUT_MS,
  );
});

describe("the model checker finds messages sent before their state is durable", () => {
  const plant = (planted: PlantedBug, promises: boolean): Exploration => {
    const { options } = scenario("two elections, a crash");
    return new Explorer({ ...options, promises, plant: planted }).run({ states: STATES_MAX });
  };

  test("a vote sent before fsync leads to two leaders", () => {
    expect(plant("votes at once", true).violation?.at(-1)).toMatch(/may (vote|forget)/);
    expect(plant("votes at once", false).violation?.at(-1)).toMatch(/two leaders/);
  });

  test("an acknowledgement sent before fsync leads to a commit without a quorum", () => {
    expect(plant("acknowledges at once", true).violation?.at(-1)).toMatch(/may forget/);
    expect(plant("acknowledges at once", false).violation?.at(-1)).toMatch(/^I6: .* on \d disks/);
  });
});

describe("the model checker finds a bug planted in the Raft core", () => {
  const copies: string[] = [];
  afterAll(() => {
    for (const copy of copies) rmSync(copy, { recursive: true });
  });

  /** Runs the checker on a copy of the sources with one line changed, and returns its output. */
  function explore(name: string, file: string, change: readonly [string, string]): string {
    const copy = mkdtempSync(join(tmpdir(), "quorate-model-"));
    copies.push(copy);
    for (const part of ["src", "test", "package.json"]) {
      cpSync(join(root, part), join(copy, part), { recursive: true });
    }
    symlinkSync(join(root, "node_modules"), join(copy, "node_modules"));
    const path = join(copy, file);
    const text = readFileSync(path, "utf8");
    expect(text).toContain(change[0]);
    writeFileSync(path, text.replace(...change));
    const args = ["test/verify/model/main.ts", "--states", "100000", "--scenario", name];
    const { stdout, status } = spawnSync(process.execPath, args, { cwd: copy, encoding: "utf8" });
    expect(status).toBe(1);
    return stdout;
  }

  test(
    "committing an older term's entry by counting replicas (§5.4.2)",
    () => {
      const change = [" && log.termAt(index) === core.term", ""] as const;
      const output = explore("figure 8", "src/core/raft/leader.ts", change);
      expect(output).toContain("I4: the leader of term 4 lacks committed entry 1");
    },
    TIMEOUT_MS,
  );

  test(
    "voting for the longer log regardless of its last term (§5.4.1)",
    () => {
      const change = [
        "if (candidate.lastTerm !== lastTerm) return candidate.lastTerm > lastTerm;",
        "if (lastTerm < 0) return false;",
      ] as const;
      const output = explore(
        "a longer log from an older term",
        "src/core/raft/follower.ts",
        change,
      );
      expect(output).toContain("I4: the leader of term 4 lacks committed entry 1");
    },
    TIMEOUT_MS,
  );
});
