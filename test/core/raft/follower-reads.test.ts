/** The rules of reads at a follower that need a table or a loop. The others are scripts. */
import { expect, test } from "vitest";
import { confirmedReadIndex } from "../../../src/core/raft/follower-reads.ts";
import { parseConfiguration, parseNodes } from "./notation.ts";
import { TestLeader } from "./test-leader.ts";

test.each([
  ["{n1}", ""],
  ["{n1+n2}", "n2"],
  ["{n1,n2+n3}", "n2"],
  ["{n1,n2,n3+n4}", "n2,n3"],
  ["{n1,n2,n3,n4}", ""],
  ["{n1,n2,n3,n4,n5}", ""],
  ["{n1,n2|n1}", "n2"],
  ["{n1,n2,n4|n1,n2,n3}", "n2"],
  ["{n1,n4,n5|n1,n2,n3}", ""],
  ["{n1,n2,n3,n4,n5|n1,n2,n3}", ""],
  ["{n1,n2,n3|n1,n2,n3,n4,n5}", ""],
  ["{n2,n3,n4|n1,n2,n3}", ""],
  ["{n2,n3}", ""],
  ["{n2}", "n2"],
])("if n1 leads %s, it runs no round for [%s]", (configuration, expected) => {
  const { core } = new TestLeader("n1,n2,n3").raft;
  core.configurations.append(2, parseConfiguration(configuration));
  const confirmation = { term: core.term, epoch: 0, lastIndex: 1 };
  const isGranted = (id) => confirmedReadIndex(core, id, confirmation) !== null;
  expect(parseNodes("n2,n3,n4,n5").filter(isGranted).join()).toBe(expected);
});

test("the request of a removed member does not count for the member that took its name", () => {
  const { core } = new TestLeader("n1,n2,n3").raft;
  const members = core.configuration.members.map((member) =>
    member.id === "n3" ? { ...member, epoch: 2 } : member,
  );
  core.configurations.append(2, { ...core.configuration, members });
  const indexFor = (epoch) =>
    confirmedReadIndex(core, "n3", { term: core.term, epoch, lastIndex: 1 });
  expect([indexFor(0), indexFor(2)]).toEqual([null, 1]);
});

test.each([
  ["16 windows of messages", { messages: 2, bytes: 1_000_000 }, 32],
  ["one window of bytes", { messages: 2, bytes: 1 }, 1],
])("a follower with waiting clients and a hung disk gets %s", (_, window, expected) => {
  const leader = new TestLeader("n1,n2,n3", { window });
  const sent = [];
  for (let count = 0; count < 100; count++) {
    const index = leader.propose();
    leader.raft.awaitCommit("n2", index);
    sent.push(...leader.drain().messages);
    sent.push(...leader.receive("n3", { type: "appended", matchIndex: index }).messages);
  }
  const appends = sent.filter(({ to, type }) => to === "n2" && type === "append");
  expect(appends.filter(({ entries }) => entries.length > 0)).toHaveLength(expected);
  // At most one notification follows each entry.
  expect(appends.length).toBeLessThanOrEqual(2 * expected);
});
