/** The model checker's scenarios: initial disks and bounds. */
import { type Entry, makeEntry } from "../../../src/core/raft/entry.ts";
import { asIndex, asTerm, type ClusterTime, type NodeId } from "../../../src/core/raft/types.ts";
import type { Bounds, ExplorerOptions } from "./explorer.ts";
import type { Disk } from "./node-model.ts";

export interface Scenario {
  readonly name: string;
  readonly options: ExplorerOptions;
}

const bounds: Bounds = {
  terms: 2,
  elections: 2,
  proposals: 0,
  commandsAtOnce: 2,
  crashes: 0,
  heartbeats: 0,
  stepDowns: 0,
};
const later: Bounds = { ...bounds, terms: 4 };
const empty = diskOf(0, null, []);
const options: ExplorerOptions = {
  bounds,
  disks: [empty, empty, empty],
  endsConnections: false,
  appendEntriesMax: 8,
  windowMessages: 1,
  promises: true,
  plant: null,
};

/** A disk whose log has one no-op entry for each of `terms`. */
function diskOf(term: number, vote: string | null, terms: readonly number[]): Disk {
  const entries = terms.map((of, i): Entry => {
    const at = { index: asIndex(i + 1), term: asTerm(of), time: 0 as ClusterTime };
    return makeEntry({ ...at, kind: "noop", data: new Uint8Array() });
  });
  return { hardState: { term: asTerm(term), vote: vote as NodeId | null }, entries };
}

/**
 * Two earlier leaders left conflicting uncommitted entries (§5.4.2, figure 8). `older` is the
 * number of entries from the first leader.
 */
function conflictingLogs(older: number): readonly Disk[] {
  const terms = Array.from({ length: older }, () => 1);
  return [diskOf(2, null, terms), diskOf(2, "n2", [2]), diskOf(2, "n2", [])];
}

/** Each of these is explored in well under half a minute. */
export const scenarios: readonly Scenario[] = [
  {
    name: "two elections, a crash",
    options: { ...options, bounds: { ...bounds, crashes: 1 } },
  },
  {
    name: "two elections, two commands",
    options: { ...options, bounds: { ...bounds, proposals: 1 } },
  },
  {
    name: "two elections, connections that end",
    options: { ...options, endsConnections: true },
  },
  {
    name: "a longer log from an older term",
    options: { ...options, bounds: later, disks: conflictingLogs(3) },
  },
];

/** These take minutes. */
export const largeScenarios: readonly Scenario[] = [
  {
    name: "heartbeats and a leader that steps down",
    options: {
      ...options,
      bounds: { ...bounds, proposals: 1, heartbeats: 1, stepDowns: 1, elections: 1 },
    },
  },
  {
    name: "two elections, two commands, a crash",
    options: { ...options, bounds: { ...bounds, proposals: 1, crashes: 1 } },
  },
  {
    name: "two elections, connections that end, a crash",
    options: { ...options, endsConnections: true, bounds: { ...bounds, crashes: 1 } },
  },
  {
    name: "figure 8",
    options: { ...options, bounds: later, disks: conflictingLogs(1), appendEntriesMax: 1 },
  },
  {
    name: "three elections",
    options: { ...options, bounds: { ...bounds, terms: 3, elections: 3 } },
  },
];
