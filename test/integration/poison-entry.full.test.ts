/** An entry that no node can apply is logged, and `quorate recover` truncates the log there. */
import { expect, onTestFinished, test } from "vitest";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import { must } from "../../src/lib/assert.ts";
import { makeEntry } from "../../src/core/raft/entry.ts";
import { asIndex } from "../../src/core/raft/types.ts";
import { waitUntilDurable, withLockedDisk } from "../../src/server/bootstrap/offline-disk.ts";
import { openStorage } from "../../src/core/storage/open.ts";
import { quorate } from "../cli/run.ts";
import { put } from "../core/kv/fixtures.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { until } from "../support/until.ts";

/** A truncated put, followed by a valid one. */
const COMMANDS = [Uint8Array.of(1, 1), encodeCommand(put("later", "v"))];

/** Returns the position of the first command. */
function poison({ dataDir }: Member) {
  return withLockedDisk(dataDir, async (disk) => {
    const { saved, wal } = openStorage(disk, { segmentBytesMax: 1e8 });
    const { index, term, time } = must(saved.entries.at(-1), "a log");
    const entries = COMMANDS.map((data, at) =>
      makeEntry({ index: asIndex(index + 1 + at), term, time, kind: "command", data }),
    );
    await waitUntilDurable((done) =>
      wal.write({ number: 0, hardState: null, reset: null, entries }, done),
    );
    return { index: index + 1, term };
  });
}

async function statusOf({ url }: Member, key: string, method = "GET"): Promise<number> {
  const body = method === "PUT" ? "v" : null;
  return (await fetch(`${url}/v1/kv/${key}`, { method, body })).status;
}

test("if applying an entry crashes every node, all earlier writes can be recovered", async () => {
  const cluster = await Cluster.start();
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const leader = await cluster.leader();
  const [follower, other] = await cluster.followers();
  expect(await statusOf(leader, "before", "PUT")).toBeLessThan(300);
  await Promise.all([leader, follower, other].map((member) => member.kill()));
  const { index, term } = await poison(leader);

  // Only the node with the longer log can win, so it commits the entry, and fails on it.
  const failing = leader.start();
  follower.start();
  expect((await failing.exited).code).toBe(1);
  const line = failing.messages("fatal").join();
  expect(line).toContain(`cannot apply entry ${index} (term ${term}, command put)`);
  expect(line).not.toContain("safe");
  await follower.kill();

  const advice = must(/quorate (recover --before-entry \d+)/.exec(line)?.[1], "advice").split(" ");
  const flags = ["--name", leader.name, "--data-dir", leader.dataDir, "--i-accept-data-loss"];
  const recovered = await quorate([...advice, ...flags]);
  expect(recovered.stderr).toContain(`after entry ${index - 1} of term ${term}`);
  leader.start({}, ["initial-cluster"]);
  await until("the survivor is ready", () => leader.isReady());
  const joiner = await cluster.createJoiner("n4", { join: leader.url });
  joiner.start();
  await until("the new member is ready", () => joiner.isReady());
  expect(await statusOf(joiner, "after", "PUT")).toBeLessThan(300);
  const found = await Promise.all(["before", "later", "after"].map((key) => statusOf(joiner, key)));
  expect(found).toEqual([200, 404, 200]);
});
