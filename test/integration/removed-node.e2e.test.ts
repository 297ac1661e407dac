/** A removed node says that it was removed, and never blames the quorum or the network. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { timeoutsFor } from "../../src/lib/timeouts.ts";
import { quorate } from "../cli/run.ts";
import { Cluster, ELECTION_MS, type Member } from "../support/cluster.ts";
import { until } from "../support/until.ts";

const REMOVED = /this node was removed/;
const BLAME =
  /no quorum|lost the quorum|no_majority|reach only|no leader has reached|an election is/i;
const PATHS = ["/keys/k/", "/readyz?verbose", "/v1/status", "/v1/overview", "/v1/cluster/leader"];
const COMMANDS = [["status"], ["member", "list"], ["export"], ["top"]];

async function expectNoBlame(members: readonly Member[]): Promise<void> {
  // The last warning about a missing leader is due after this time.
  await sleep(timeoutsFor(ELECTION_MS).silenceMs + 3_000);
  for (const { name, url, process } of members) {
    await process.waitForLog(REMOVED);
    const texts = await Promise.all([
      ...PATHS.map(async (path) => (await fetch(url + path)).text()),
      ...COMMANDS.map(async (command) => {
        const { stdout, stderr } = await quorate([...command, "--endpoints", url, "--timeout=1s"]);
        return stdout + stderr;
      }),
    ]);
    const blames = [...process.warnings(), ...texts].filter((text) => BLAME.test(text));
    expect(blames, name).toEqual([]);
  }
}

test("no removed member reports a lost quorum, even after a restart", async () => {
  await using cluster = await Cluster.start({ size: 5 });
  const leader = await cluster.leader();
  const [survivor, follower, learner, stopped] = await cluster.followers();
  const change = (verb: string, { name }: Member) =>
    until(`${verb} ${name}`, async () => {
      const { code } = await quorate(["member", verb, name, "--endpoints", survivor.url]);
      return code === 0;
    });
  await change("demote", learner);
  await stopped.kill();
  const removed = [stopped, learner, follower, leader];
  for (const member of removed) await change("remove", member);
  stopped.start();
  await expectNoBlame(removed);

  await leader.stop();
  leader.start();
  await expectNoBlame([leader]);
}, 120_000);
