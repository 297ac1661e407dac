/** Prepares the disks of a cluster that starts just below a boundary of its counters. */
import { openStorage } from "../../../src/core/storage/open.ts";
import type { Configuration } from "../../../src/core/raft/types.ts";
import { agedState } from "../../support/aged-state.ts";
import type { SimNode } from "./sim-node.ts";

/** Few enough that nearly every run crosses the boundary. */
export const WRITES = 20;
/** Terms cross only 2^31, because an empty node rejects one above 2^32 as implausible. */
const TERM_MAX = 2 ** 31 - 2;

/** Returns the index of the snapshot. */
export function ageDisk(node: SimNode, boundary: number, configuration: Configuration): number {
  const { position, chunks } = agedState(boundary, WRITES);
  const term = Math.min(position.term, TERM_MAX);
  const meta = { ...position, term, configuration };
  node.diskFaults.withoutFaults(() => {
    const { snapshots, wal } = openStorage(node.disk, { segmentBytesMax: 4_096 });
    snapshots.save({ meta, chunks: chunks(), now: () => 0 }, () => {
      wal.write({ number: 0, reset: meta, hardState: { term, vote: null }, entries: [] }, () => {});
    });
  });
  return meta.index;
}
