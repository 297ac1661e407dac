/** The procedures of Members, Upgrading and Operations print what those pages show. */
import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";
import { ExampleCluster, OLDER_PROGRAM } from "./example-cluster.ts";
import { sectionOf, textOf } from "./manual.ts";

const hasJq = spawnSync("jq", ["--version"]).status === 0;
const members = textOf("docs/MEMBERS.md");
const upgrading = textOf("docs/UPGRADING.md");
const operations = textOf("docs/OPERATIONS.md");

/** The introduction of a section, followed by its subsections. So part 1 is step 1. */
function partsOf(page: string, title: string): string[] {
  return sectionOf(page, title).split(/^### /m);
}

test("a node that has lost its disk is rebuilt", async () => {
  await using cluster = await ExampleCluster.start(members);
  await cluster.destroy("n3");
  await cluster.follow(sectionOf(members, "Rebuild a node"));
});

test("a member whose machine is gone is replaced", async () => {
  await using cluster = await ExampleCluster.start(members);
  await cluster.destroy("n2");
  await cluster.follow(sectionOf(members, "Replace a member"));
});

test("a survivor of a lost quorum becomes a new cluster", async () => {
  const [symptom, ...steps] = partsOf(members, "Lost quorum");
  await using cluster = await ExampleCluster.start(members);
  await cluster.destroy("n2", "n3");
  await cluster.follow(symptom);
  await cluster.stop("n1");
  const printed = await cluster.follow(steps.join(""));
  // `recover` keeps the entry by which the reader has chosen the node.
  const [, index, term] = [...printed.matchAll(/^(\d+) +(\d+) /gm)].at(-1);
  expect(printed).toContain(`after entry ${index} of term ${term}.`);
});

test.skipIf(!hasJq)("a cluster is upgraded node by node, and a node goes back", async () => {
  const [, backUp, restart, wait, finish] = partsOf(upgrading, "Upgrade a cluster");
  await using cluster = await ExampleCluster.start(upgrading, OLDER_PROGRAM);
  await cluster.follow(backUp);
  for (const n of [1, 2, 3]) {
    await cluster.follow(restart.replace("# on n1", `# on n${n}`));
    await cluster.follow(wait.replace("10.0.0.1", `10.0.0.${n}`));
  }
  await cluster.follow(finish);
  await cluster.follow(sectionOf(upgrading, "Restart the nodes with the older version"));
});

test("a node is restarted and inspected", async () => {
  await using cluster = await ExampleCluster.start(operations);
  await cluster.follow(sectionOf(operations, "Restart a node"));
  await cluster.follow(sectionOf(operations, "Inspect a data directory"));
});
