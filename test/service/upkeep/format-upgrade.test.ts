/** The leader raises the command format. */
import { describe, expect, test, vi } from "vitest";
import { decodeCommand, encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { BASE_FORMAT, FORMAT } from "../../../src/core/kv/format.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import { baseFormatRaiser, raiseFormat } from "../../../src/service/upkeep/format-upgrade.ts";
import { apply, put } from "../../core/kv/fixtures.ts";

const IDS = { founding: "f0", drawn: "d0" };
const RAISE = { type: "format", format: BASE_FORMAT };

/** A leader whose store has applied the commands `applied`, and whose log also has `unapplied`. */
function leaderWith({ applied = [], unapplied = [] }) {
  const store = new KvStore();
  for (const command of applied) apply(store, command);
  const entries = unapplied.map(encodeCommand);
  const log = { hasUnappliedCommand: (matches) => entries.some(matches) };
  const raft = {
    core: { role: { kind: "leader" }, term: 3, log },
    isBusy: false,
    propose(commands) {
      if (raft.isBusy) return "busy";
      entries.push(...commands);
      return { index: entries.length, term: raft.core.term };
    },
  };
  const raise = baseFormatRaiser(store, IDS);
  const proposed = () => {
    raise(raft, 0);
    return entries.slice(unapplied.length).map(decodeCommand);
  };
  return { raft, entries, proposed };
}

describe("before its first proposal, a leader", () => {
  test("raises the format of a new cluster once, and stores the cluster's ids", () => {
    const { proposed } = leaderWith({});
    proposed();
    expect(proposed()).toEqual([{ ...RAISE, clusterIds: IDS }]);
  });

  test.each([
    { applied: [put("k", "v")] },
    { unapplied: [put("k", "v")] },
    { applied: [{ type: "format", format: 4 }] },
  ])("raises the format of an older cluster, which keeps its id (%#)", (log) => {
    expect(leaderWith(log).proposed()).toEqual([RAISE]);
  });

  test.each([{ applied: [RAISE] }, { unapplied: [RAISE] }])(
    "proposes nothing if its log has the raise (%#)",
    (log) => expect(leaderWith(log).proposed()).toEqual([]),
  );

  test("repeats a raise that was refused, or that another leader has replaced", () => {
    const { raft, entries, proposed } = leaderWith({ applied: [put("k", "v")] });
    raft.isBusy = true;
    expect(proposed()).toEqual([]);
    raft.isBusy = false;
    expect(proposed()).toEqual([RAISE]);
    entries.length = 0;
    raft.core.term += 2;
    expect(proposed()).toEqual([RAISE]);
  });
});

test("a round raises the format to the newest that all members can read", () => {
  const voters = ["n1", "n2", "n3"];
  const submit = vi.fn();
  const node = { submit, currentMembers: () => ({ configuration: configurationOf({ voters }) }) };
  const responses = voters.map((id) => ({ id, capacity: { bytes: 9, isDiskLow: false } }));
  raiseFormat({ node, store: { format: 2 }, formatOf: () => FORMAT + 1 }, responses);
  raiseFormat({ node, store: { format: FORMAT }, formatOf: () => FORMAT + 1 }, responses);
  const proposed = submit.mock.calls.map(([[command]]) => decodeCommand(command));
  expect(proposed).toEqual([{ type: "format", format: FORMAT }]);
});
