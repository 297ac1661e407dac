/** The checks of a release, in the order in which they run. */
import { globSync } from "node:fs";
import { availableParallelism } from "node:os";
import { FAST_WORKERS } from "../../test/support/workers.ts";

export interface Check {
  readonly name: string;
  readonly command: readonly [string, ...string[]];
  /** An environment variable without which the check is skipped. */
  readonly needs?: string;
}

const JOBS = `JOBS=${Math.min(availableParallelism(), FAST_WORKERS)}`;
const MIXED_RELEASES = "test/integration/upgrade-and-back.full.test.ts";

/** In the long tiers, each of these folders is a check of its own, so that a rerun is short. */
const FOLDERS = {
  e2e: ["cli", "client", "integration", "server"],
  full: ["docker", "integration", "verify"],
} as const;

function tests(name: string, files: readonly string[]): Check {
  // Without a filter, Vitest would run every file.
  if (files.length === 0) throw new Error(`the check ${name} has no test files`);
  return { name, command: ["npm", "run", "--silent", "test:full", "--", ...files] };
}

function filesOf(tier: string): string[] {
  const tierOf = (file: string): string => /\.(slow|e2e|full)\.test\.ts$/.exec(file)?.[1] ?? "fast";
  const files = globSync("test/**/*.test.ts");
  return files.filter((file) => tierOf(file) === tier && file !== MIXED_RELEASES);
}

function testsByFolder(tier: keyof typeof FOLDERS): Check[] {
  const groups = Map.groupBy(filesOf(tier), (file): string => {
    return FOLDERS[tier].find((folder) => file.startsWith(`test/${folder}/`)) ?? "other";
  });
  const names = [...FOLDERS[tier], "other"];
  return names.map((name) => tests(`${tier}-${name}`, groups.get(name) ?? []));
}

/** The simulations come first, because their findings most often change the source. */
export function releaseChecks(): Check[] {
  return [
    { name: "sim", command: ["make", "sim", "SECONDS=300", JOBS] },
    { name: "sim-liveness", command: ["make", "sim-liveness", "SEEDS=200", JOBS] },
    { name: "sim-archive", command: ["make", "sim-archive", "SEEDS=500", JOBS] },
    { name: "static", command: ["npm", "run", "check:static"] },
    tests("fast", filesOf("fast")),
    tests("slow", filesOf("slow")),
    ...testsByFolder("e2e"),
    ...testsByFolder("full"),
    { name: "mutants", command: ["make", "mutants", "SAMPLE=30", JOBS] },
    { name: "oldest", command: ["make", "test-oldest"] },
    { ...tests("mixed-releases", [MIXED_RELEASES]), needs: "TEST_OTHER_PROGRAM" },
    { name: "audit", command: ["make", "audit"] },
    { name: "packages", command: ["make", "release"] },
  ];
}
