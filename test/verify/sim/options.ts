/** The options of a simulated run, drawn from its seed. Limits are tiny so that runs hit them. */
import type { RaftOptions } from "../../../src/core/raft/options.ts";
import type { Prng } from "../../support/prng.ts";

export const ELECTION_MS = 300;
const HEARTBEAT_MS = 50;
export const TICK_MS = 10;
/** More node names slow a run down without finding more bugs. */
export const NAMES_MAX = 8;

/** The options for nodes and the network. */
export interface SimOptions {
  readonly nodes: number;
  readonly lossPercent: number;
  readonly repeatPercent: number;
  readonly delayMaxMs: number;
  /** The maximum delay of a duplicate message. */
  readonly repeatDelayMaxMs: number;
  /** The limit on in-flight messages per direction of a link. Further messages are dropped. */
  readonly linkMessagesMax: number;
  readonly diskMaxMs: number;
  readonly slowDiskPercent: number;
  readonly appendEntriesMax: number;
  readonly appendBytesMax: number;
  readonly windowMessages: number;
  readonly windowBytes?: number;
  readonly snapshotEntries: number;
  readonly trailingEntries: number;
  readonly segmentBytesMax: number;
  readonly batchBytesMax?: number;
  readonly snapshotChunkBytes: number;
  readonly snapshotLogBytes?: number;
  /** Whether peers notice that the connections of a killed process end. */
  readonly endsConnections?: boolean;
  /** Replaces the timing and the tiny limits of Raft. */
  readonly raft?: Partial<RaftOptions>;
}

/** The faults to inject. */
export interface FaultOptions {
  /** The duration of the fault phase, after which the cluster must recover. */
  readonly lastsMs: number;
  /** The mean interval between faults. 0 disables them. */
  readonly everyMs: number;
  readonly crashes: boolean;
  readonly powerCuts: boolean;
  readonly pauses: boolean;
  readonly partitions: boolean;
  /** Links stall for a while, and then deliver all delayed messages. */
  readonly clogs: boolean;
  readonly hungDisks: boolean;
  /** Disks on which a write, an fsync or a read fails. */
  readonly failingDisks: boolean;
  /** The percentage of crashes in which the disk is lost or corrupted. */
  readonly lossesPercent: number;
  /** The percentage of new leaders that are killed or partitioned soon after their election. */
  readonly deposePercent: number;
  /** The mean interval between membership changes. 0 disables them. */
  readonly changeEveryMs: number;
  /** The mean interval between leadership transfers. 0 disables them. */
  readonly transferEveryMs: number;
}

/** The options for the whole cluster and its clients. */
export interface SwarmOptions extends SimOptions {
  /** The number of extra node names that joining machines can use. */
  readonly spares: number;
  /** The duration of the leader's read lease, adjusted for clock skew. 0 disables lease reads. */
  readonly leaseMs: number;
  readonly clients: number;
  readonly keys: number;
  /** The maximum pause between a client's requests. */
  readonly clientPauseMaxMs: number;
  /** The percentage of requests other than a single-key get, put or delete. */
  readonly wholeApiPercent: number;
  /** The interval at which the storage quota changes. 0 means no quota. */
  readonly roomMs: number;
  /** Each node's clock runs at one of these rates. */
  readonly clockRates: readonly number[];
  readonly trouble: FaultOptions;
}

/** These options are drawn first, so that adding others does not change existing seeds. */
type FixedOptions = Omit<SwarmOptions, "spares" | "leaseMs" | "roomMs" | "trouble"> & {
  readonly trouble: Omit<FaultOptions, "changeEveryMs" | "transferEveryMs">;
};

const BUSY_TRANSFER_MS = 300;
const BUSY = {
  clients: 6,
  clientPauseMaxMs: 5,
  keys: 1,
  wholeApiPercent: 0,
  lossPercent: 0,
  diskMaxMs: 1,
  slowDiskPercent: 0,
};

export function drawOptions(random: Prng): SwarmOptions {
  const fixed = drawFixed(random);
  const changes = random.chance(65);
  const spares = random.between(2, 4);
  const changeEveryMs = random.pick([200, 500, 1_000, 2_000]);
  const transferEveryMs = random.pick([0, 200, 1_000, 5_000]);
  const leases = random.chance(50);
  // A lease that is too long shows only in a short window, so some runs read very often.
  const isBusy = leases && random.chance(40);
  const { clockRates, nodes } = fixed;
  // A slow leader's lease must expire before a fast follower can vote again.
  const skew = Math.max(...clockRates) / Math.min(...clockRates);
  const leaseMs = Math.floor(ELECTION_MS / skew) - 1;
  const roomMs = random.pick([0, 0, 700, 2_000]);
  const endsConnections = random.chance(50);
  return {
    ...fixed,
    ...(isBusy ? BUSY : {}),
    spares: changes ? Math.min(spares, NAMES_MAX - nodes) : 0,
    leaseMs: leases ? leaseMs : 0,
    roomMs,
    endsConnections,
    trouble: {
      ...fixed.trouble,
      crashes: fixed.trouble.crashes || isBusy,
      changeEveryMs: changes ? changeEveryMs : 0,
      transferEveryMs: isBusy ? BUSY_TRANSFER_MS : transferEveryMs,
    },
  };
}

function drawFixed(random: Prng): FixedOptions {
  return {
    nodes: random.pick([1, 2, 3, 3, 3, 4, 5, 5, 7]),
    clients: random.between(1, 6),
    keys: random.between(1, 4),
    clientPauseMaxMs: random.pick([5, 60, 60, 300]),
    lossPercent: random.pick([0, 0, 1, 5, 20, 30]),
    repeatPercent: random.pick([0, 0, 5, 20, 50]),
    delayMaxMs: random.pick([1, 5, 20, 50]),
    repeatDelayMaxMs: random.pick([10, 1_000, 10_000, 90_000, 90_000]),
    linkMessagesMax: random.pick([2, 20, 1_000, 1_000]),
    diskMaxMs: random.pick([1, 3, 10, 30]),
    slowDiskPercent: random.pick([0, 0, 2, 10]),
    clockRates: random.pick([[1], [0.9, 1, 1.1], [0.8, 1, 1.25]]),
    trouble: {
      lastsMs: random.pick([...Array<number>(15).fill(12_000), 100_000]),
      everyMs: random.pick([0, 100, 300, 300, 1_000, 3_000]),
      crashes: random.chance(70),
      powerCuts: random.chance(60),
      pauses: random.chance(50),
      partitions: random.chance(70),
      clogs: random.chance(30),
      hungDisks: random.chance(30),
      failingDisks: random.chance(30),
      lossesPercent: random.pick([0, 0, 10, 50]),
      deposePercent: random.pick([0, 0, 50, 90]),
    },
    appendEntriesMax: random.pick([1, 2, 3, 100]),
    appendBytesMax: random.pick([1, 200, 10_000]),
    windowMessages: random.pick([1, 2, 5, 100]),
    snapshotEntries: random.pick([5, 10, 50, 1_000]),
    trailingEntries: random.pick([0, 3, 20]),
    segmentBytesMax: random.pick([600, 4_096, 100_000]),
    snapshotChunkBytes: random.pick([64, 500, 10_000]),
    wholeApiPercent: random.pick([0, 30, 60, 90]),
  };
}

/** A follower asks for each acknowledgement, and for each heartbeat while it has no waiters. */
function waitersThatComeAndGo(): () => boolean {
  let calls = 0;
  return () => calls++ % 20 < 15;
}

export function raftOptions(options: SimOptions) {
  return {
    heartbeatMs: HEARTBEAT_MS,
    electionMs: ELECTION_MS,
    // Two thirds of the runs tick once for each heartbeat, as a real node does.
    tickMs: options.trailingEntries === 0 ? TICK_MS : HEARTBEAT_MS + 1,
    appendEntriesMax: options.appendEntriesMax,
    appendBytesMax: options.appendBytesMax,
    applyEntriesMax: 3,
    window: { bytes: options.windowBytes ?? 2_000, messages: options.windowMessages },
    logBytesMax: 2_000_000,
    unappliedEntriesMax: 50,
    unappliedBytesMax: 1_000_000,
    // Hedged reads are enabled in a quarter of the runs.
    ...(options.windowMessages === 5 && { readHedgeMs: 5 }),
    ...(options.windowMessages >= 5 && { readOverlapMs: 2, hasWaiters: waitersThatComeAndGo() }),
    ...options.raft,
  };
}
