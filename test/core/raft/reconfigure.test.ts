/** `wasRemoved`: whether a committed configuration shows that a member was removed. */
import { expect, test } from "vitest";
import { wasRemoved } from "../../../src/core/raft/reconfigure.ts";
import { asIndex, type Configuration, type NodeId } from "../../../src/core/raft/types.ts";
import { parseConfiguration } from "./notation.ts";

/** The committed configuration {n1,n2} of entry 10, in which n2 was added by entry 6. */
function committed(): { configuration: Configuration; index: ReturnType<typeof asIndex> } {
  const config = parseConfiguration("{n1,n2}");
  const members = config.members.map((member) => {
    return member.id === "n2" ? { ...member, epoch: asIndex(6) } : member;
  });
  return { configuration: { ...config, members }, index: asIndex(10) };
}

test.each<[string, string, number, boolean]>([
  ["an initial member that is listed does not count as removed", "n1", 0, false],
  ["a member with the listed epoch does not count as removed", "n2", 6, false],
  ["a member with an earlier epoch counts as removed", "n2", 5, true],
  ["an initial member whose name was reused counts as removed", "n2", 0, true],
  ["a member with a later epoch does not count as removed", "n2", 12, false],
  ["an initial member that is no longer listed counts as removed", "n3", 0, true],
  ["an added member that is no longer listed counts as removed", "n3", 9, true],
  ["a member added after this configuration does not count as removed", "n3", 11, false],
])("%s", (_, id, epoch, isOver) => {
  const life = { id: id as NodeId, epoch: asIndex(epoch) };
  expect(wasRemoved(committed(), life)).toBe(isOver);
});

test("no member counts as removed in the bootstrap configuration", () => {
  const founded = { configuration: parseConfiguration("{n1,n2}"), index: asIndex(0) };
  expect(wasRemoved(founded, { id: "n3" as NodeId, epoch: asIndex(0) })).toBe(false);
});
