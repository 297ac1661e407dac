/** Checks that a node can start from every log that recovery accepts. */
import { assert } from "../../../src/lib/assert.ts";
import { Prng } from "../../support/prng.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { type RecoveredLog, recoverLog } from "../../../src/core/storage/recovery.ts";
import { SEGMENT } from "./log-checksums.ts";
import { assertSafeNumbers } from "./target.ts";

const n1 = "n1" as NodeId;
const MIB = 1024 * 1024;

/** Recovers a single segment. Returns whether it was accepted, and throws if it is inconsistent. */
export function assertRecovers(input: Uint8Array): boolean {
  const found = recoverLog([{ sequence: SEGMENT, read: () => input }]);
  if (found.kind === "problem") {
    assert(/^[\x20-\x7e]{10,200}$/.test(found.line), "the error message is not a single line");
    return false;
  }
  const { hardState, base, entries, next } = found;
  assertSafeNumbers({ hardState, base, entries: [...entries], next });
  let before: { readonly index: number; readonly term: number } = base;
  for (const entry of entries) {
    assert(entry.index === before.index + 1, "the entries have a gap");
    assert(entry.term >= before.term, "the term decreased");
    before = entry;
  }
  if (base.index === 0) start(found);
  return true;
}

/** Starts a Raft core from a log that begins at index 1, and so needs no snapshot. */
function start({ hardState, base, entries }: RecoveredLog): void {
  const raft = new Raft(
    {
      id: n1,
      bootstrap: configurationOf({ voters: [n1, "n2" as NodeId, "n3" as NodeId] }),
      heartbeatMs: 10,
      electionMs: 100,
      leaseMs: 0,
      tickMs: 5,
      appendEntriesMax: 100,
      appendBytesMax: MIB,
      applyEntriesMax: 100,
      window: { bytes: MIB, messages: 4 },
      logBytesMax: MIB,
      unappliedEntriesMax: 100,
      unappliedBytesMax: MIB,
      random: new Prng("start"),
    },
    { hardState, snapshot: null, base, entries, recoveringAs: null },
    0 as Millis,
  );
  assert(raft.status(0 as Millis).lastIndex === entries.length, "the core lost entries");
}
