/** On three nodes, a push of 5,000 files reaches every reader as one state. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { QuorateClient } from "../../../src/client/index.ts";
import { faultyLink } from "../../support/faulty-link.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { until } from "../../support/until.ts";
import { CliFixture } from "../fixture.ts";
import { printed } from "../run.ts";
import { writeFiles } from "./files.ts";

const FILES = 5_000;
/** Notes how many files have each content, as in `5000 v1`. */
const SCRIPT = 'echo $(cat "$0"/files/* | sort | uniq -c) >> "$0/runs"';

function release(version: string): string {
  const files = Array.from({ length: FILES }, (_, at) => [`${at}.yaml`, `${version}\n`]);
  return writeFiles(temporaryFolder(), Object.fromEntries(files));
}

function summaryOf(entries): string {
  const byValue = Object.groupBy(entries.values(), ({ value }) => value.trim());
  return Object.entries(byValue)
    .map(([value, all]) => `${all.length} ${value}`)
    .join(" ");
}

test("a release is one state, even if the leader is killed during its transaction", async () => {
  const cli = await CliFixture.start({ size: 3 });
  onTestFinished(() => cli.end());
  const { cluster } = cli;
  await using client = new QuorateClient({
    endpoints: cli.endpoints.split(","),
    timeoutMs: 60_000,
  });
  let { revision } = printed(await cli.run(["push", release("v0"), "app/", "--yes"]));
  const parent = temporaryFolder();
  writeFiles(parent, { runs: "" });
  const runs = () => readFileSync(join(parent, "runs"), "utf8").split("\n").slice(0, -1);
  cli.start(["pull", "app/", join(parent, "files"), "--watch", "--", "sh", "-c", SCRIPT, parent]);
  const followed = await client.followPrefix("app/");
  const states = [];
  void (async () => {
    for await (const entries of followed) states.push(summaryOf(entries));
  })();
  const arrival = (version: string) =>
    until(`${version} has arrived`, () =>
      [runs(), states].every((all) => all.at(-1) === `${FILES} ${version}`),
    );
  await arrival("v0");

  // The delays aim at the time before, during and after the commit.
  for (const [at, delayMs] of [20, 150, 400].entries()) {
    const version = `v${at + 1}`;
    await cluster.ready();
    const leader = await cluster.leader();
    const [follower] = await cluster.followers();
    const kills = [];
    const { url } = await faultyLink((at % 2 === 0 ? leader : follower).url, (_request, body) => {
      const isFirstCopy = body.length > 100_000 && kills.length === 0;
      if (isFirstCopy) kills.push(sleep(delayMs).then(() => leader.kill()));
    });
    const endpoints = `${url},${cli.endpoints}`;
    const result = await cli.run(["push", release(version), "app/", "--yes", "-e", endpoints]);
    expect(printed(result)).toMatchObject({ updated: FILES, revision: ++revision });
    expect(await Promise.all(kills)).toHaveLength(1);
    await arrival(version);
    leader.start();
  }
  followed.close();
  const whole = ["v0", "v1", "v2", "v3"].map((version) => `${FILES} ${version}`);
  expect([runs(), states]).toEqual([whole, whole]);
});
