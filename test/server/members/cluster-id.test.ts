/** The drawn id that a node presents to its peers. */
import { expect, test } from "vitest";
import { encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { FORMAT } from "../../../src/core/kv/format.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { trackDrawnId } from "../../../src/server/members/cluster-id.ts";
import { apply, chunksOf, put, restore } from "../../core/kv/fixtures.ts";

const founded = (drawn, founding = "same") => ({
  type: "format",
  format: FORMAT,
  clusterIds: { founding, drawn },
});

/** A node that has not applied its log, which begins with the entry of an election. */
function track({ store = new KvStore(), commands = [], committed = commands.length + 1 }) {
  const entries = [{ kind: "noop" }, ...commands.map((data) => ({ kind: "command", data }))];
  const log = { applied: 0, committed, entryAt: (index) => entries[index - 1] };
  return trackDrawnId({ self: { cluster: "same" }, store, opened: { raft: { core: { log } } } });
}

test("a restarted node knows the id before it has replayed its log", () => {
  const commands = [put("k", "v"), founded("first"), founded("second")].map(encodeCommand);
  expect(track({ commands })()).toBe("first");
});

test("the id of a leader that lost the race to found the cluster is never presented", () => {
  const store = new KvStore();
  const drawnId = track({ store, commands: [encodeCommand(founded("lost"))], committed: 1 });
  expect(drawnId()).toBeNull();
  apply(store, founded("won"));
  expect(drawnId()).toBe("won");
});

test("a rebuilt node gets the id from a snapshot, and keeps it while it loads another", () => {
  const [leader, store] = [new KvStore(), new KvStore()];
  apply(leader, founded("first"));
  const drawnId = track({ store });
  expect(drawnId()).toBeNull();
  restore(store, chunksOf(leader));
  expect(drawnId()).toBe("first");
  store.clear();
  expect(drawnId()).toBe("first");
});

test("a recovered node does not present the id of its former cluster", () => {
  expect(track({ commands: [encodeCommand(founded("first", "former"))] })()).toBeNull();
});

test("a command of a newer release is left to the replay", () => {
  const newer = encodeCommand({ type: "format", format: FORMAT }).with(-1, FORMAT + 1);
  expect(track({ commands: [newer] })()).toBeNull();
});
