/** The nodes of tests and of `make run` have the heap, allocator and thread pool of production. */
import { readFileSync } from "node:fs";
import { beforeAll, describe, expect, test } from "vitest";
import { Cluster } from "../support/cluster.ts";
import { MakeRun, toolMissing } from "./make-run.ts";

function settingsOf(pid: number): string[] {
  const variables = readFileSync(`/proc/${pid}/environ`, "utf8").split("\0");
  return variables.filter((variable) => /^(NODE_OPTIONS=|MALLOC_|UV_)/.test(variable)).sort();
}

async function settingsOfNode(options: Parameters<typeof Cluster.start>[0]): Promise<string[]> {
  const settings = { "log-level": "error" };
  await using cluster = await Cluster.start({ size: 1, settings, ...options });
  return settingsOf(cluster.members[0].process.pid);
}

describe.runIf(process.platform === "linux")("the settings of production", () => {
  let production: string[];
  beforeAll(async () => {
    production = await settingsOfNode({ standalone: true });
    expect(production.join(" ")).toMatch(/MALLOC_ARENA_MAX.*max-old-space-size.*UV_THREADPOOL/);
  });

  test("apply to the nodes of tests", async () => {
    expect(await settingsOfNode({})).toEqual(production);
  });

  test("do not replace the heap limit of a test", async () => {
    const env = { NODE_OPTIONS: "--max-old-space-size=256" };
    expect(await settingsOfNode({ env })).toContain("NODE_OPTIONS=--max-old-space-size=256");
  });

  test.skipIf(toolMissing !== null)("apply to the nodes of make run", async () => {
    const running = await MakeRun.start();
    await running.ready();
    const settings = running.nodes().map((line) => settingsOf(Number.parseInt(line, 10)));
    expect(settings).toEqual([production, production, production]);
  });
});
