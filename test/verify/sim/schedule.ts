/**
 * The fault schedule of a run. It is generated before the run starts, so the minimizer can remove
 * some faults without changing the others.
 */
import type { Prng } from "../../support/prng.ts";
import type { SwarmOptions } from "./options.ts";

/** A node crash. */
export interface Crash {
  /** `power` also loses unsynced data. */
  readonly how: "kill" | "power";
  readonly downMs: number;
  /** Damage while the node is down: a lost disk, a rollback to an older copy, or a bit flip. */
  readonly loss: "disk" | "copy" | "bit" | null;
}

/** Links are given as `from>to`; nodes by their number. */
export type Fault =
  | ({ readonly kind: "death"; readonly node: number } & Crash)
  | { readonly kind: "shutdown"; readonly node: number; readonly downMs: number }
  | { readonly kind: "blackout"; readonly downMs: readonly number[] }
  | { readonly kind: "pause"; readonly node: number; readonly ms: number }
  | { readonly kind: "hang"; readonly node: number; readonly ms: number }
  | { readonly kind: "fail"; readonly node: number; readonly of: "write" | "read" }
  /** Another program fills the disk, leaving `free` bytes. */
  | { readonly kind: "fill"; readonly node: number; readonly free: number; readonly ms: number }
  | { readonly kind: "partition"; readonly links: readonly string[] }
  /** Stalls a link. Its messages arrive after the stall. */
  | { readonly kind: "clog"; readonly link: string; readonly ms: number }
  /** These nodes lose their connections to the leader, which keeps running. */
  | { readonly kind: "reset"; readonly at: readonly number[]; readonly cutMs: number }
  /** The node's next process has lease reads turned on or off. */
  | { readonly kind: "lease reads"; readonly node: number; readonly leaseMs: number }
  | ({ readonly kind: "change" } & ChangeRequest)
  | ({ readonly kind: "transfer" } & TransferRequest);

/** An operator's membership action. `pick` selects one of the eligible nodes. */
export interface MemberAction {
  readonly type: "join" | "add" | "promote" | "demote" | "remove" | "move" | "replace all";
  readonly pick: number;
}

export interface ChangeRequest {
  /** The node that receives the request. Null means the leader. */
  readonly asked: number | null;
  readonly wishes: readonly MemberAction[];
  readonly after: FollowUpFault | null;
}

/** A fault that hits the leader `afterMs` after it accepts the request. */
export interface FollowUpFault {
  readonly afterMs: number;
  readonly trouble: LeaderFault;
}

export interface TransferRequest {
  readonly asked: number | null;
  /** The target. Null means the most up-to-date voter. */
  readonly to: number | null;
  readonly after: FollowUpFault | null;
}

/** An absolute time, or a delay after the election of the Nth leader. */
export type FaultTrigger =
  { readonly at: number } | { readonly leader: number; readonly afterMs: number };

/** A fault that targets the leader instead of a fixed node. */
export type LeaderFault =
  | ({ readonly kind: "leader dies" } & Crash)
  | { readonly kind: "leader changes members"; readonly wishes: readonly MemberAction[] }
  | ({ readonly kind: "leader is cut off" } & CutOff);

/** Partitions the leader from all nodes except those at the offsets in `with`. */
export interface CutOff {
  readonly with: readonly number[];
  readonly ms: number;
  /** If set, a client reads at each of those nodes after this delay. */
  readonly readAfterMs?: number;
}

export type ScheduledFault =
  | { readonly when: { readonly at: number }; readonly trouble: Fault }
  | { readonly when: Exclude<FaultTrigger, { at: number }>; readonly trouble: LeaderFault };

/** Faults are scheduled for at most this many leaders. */
export const LEADERS_MAX = 200;

/** The number of node names, including spares. */
export function nameCount({ nodes, spares }: SwarmOptions): number {
  return nodes + spares;
}

export function drawSchedule(random: Prng, options: SwarmOptions): ScheduledFault[] {
  return [...drawFaults(random, options), ...drawLeaders(random, options)];
}

function drawFaults(random: Prng, options: SwarmOptions): ScheduledFault[] {
  const { everyMs, lastsMs } = options.trouble;
  const schedule: ScheduledFault[] = [];
  if (everyMs === 0) return schedule;
  for (
    let at = random.between(1, 2 * everyMs);
    at < lastsMs;
    at += random.between(1, 2 * everyMs)
  ) {
    for (const { after, trouble } of draw(random, options)) {
      schedule.push({ when: { at: at + after }, trouble });
    }
  }
  return schedule;
}

/** Disks fill up in half of the runs, sometimes all at once. */
export function drawFills(random: Prng, options: SwarmOptions): ScheduledFault[] {
  const { everyMs, lastsMs } = options.trouble;
  if (everyMs === 0 || random.chance(50)) return [];
  const schedule: ScheduledFault[] = [];
  for (let at = random.between(1, 4_000); at < lastsMs; at += random.between(1, 8_000)) {
    const isCommon = random.chance(30);
    const one = random.below(nameCount(options));
    for (let node = 0; node < nameCount(options); node++) {
      if (!isCommon && node !== one) continue;
      const free = random.pick([0, 700, 5_000, 50_000]);
      const trouble = { kind: "fill", node, free, ms: random.between(100, 4_000) } as const;
      schedule.push({ when: { at }, trouble });
    }
  }
  return schedule;
}

/** Nodes are shut down cleanly in half of the runs, and sometimes all at once. */
export function drawShutdowns(random: Prng, options: SwarmOptions): ScheduledFault[] {
  const { everyMs, lastsMs } = options.trouble;
  if (everyMs === 0 || random.chance(50)) return [];
  const schedule: ScheduledFault[] = [];
  for (let at = random.between(1, 6_000); at < lastsMs; at += random.between(1, 12_000)) {
    const all = Array.from({ length: nameCount(options) }, (_, node) => node);
    for (const node of random.chance(30) ? all : [random.pick(all)]) {
      const trouble = { kind: "shutdown", node, downMs: random.between(1, 2_000) } as const;
      schedule.push({ when: { at }, trouble });
    }
  }
  return schedule;
}

/** Connections to a running leader end, and restarts turn lease reads on and off. */
export function drawResets(random: Prng, options: SwarmOptions): ScheduledFault[] {
  const { everyMs, lastsMs } = options.trouble;
  if (everyMs === 0 || !options.endsConnections) return [];
  const all = Array.from({ length: nameCount(options) }, (_, node) => node);
  const schedule: ScheduledFault[] = [];
  for (let at = random.between(1, 2_000); at < lastsMs; at += random.between(1, 2_000)) {
    const percent = random.pick([40, 100]);
    const nodes = all.filter(() => random.chance(percent));
    const cutMs = random.pick([0, 30, 500]);
    schedule.push({ when: { at }, trouble: { kind: "reset", at: nodes, cutMs } });
    if (options.leaseMs === 0) continue;
    const leaseMs = random.pick([0, options.leaseMs]);
    const node = random.pick(all);
    schedule.push({ when: { at }, trouble: { kind: "lease reads", node, leaseMs } });
  }
  return schedule;
}

interface Drawn {
  readonly after: number;
  readonly trouble: Fault;
}

/** Draws one fault, a group of related faults, or none. */
function draw(random: Prng, options: SwarmOptions): Drawn[] {
  const { crashes, powerCuts, pauses, partitions, clogs, hungDisks, failingDisks } =
    options.trouble;
  const node = random.below(nameCount(options));
  const one = (trouble: Fault) => [{ after: 0, trouble }];
  switch (random.below(8)) {
    case 0:
      return crashes ? one({ kind: "death", node, ...drawCrash(random, "kill", options) }) : [];
    case 1:
      return powerCuts ? one({ kind: "death", node, ...drawCrash(random, "power", options) }) : [];
    case 2: {
      // All machines lose power at once, so only durable data survives.
      if (!powerCuts || !random.chance(20)) return [];
      const downMs = Array.from({ length: nameCount(options) }, () => random.between(1, 3_000));
      return one({ kind: "blackout", downMs });
    }
    case 3:
      return pauses ? one({ kind: "pause", node, ms: random.between(10, 3_000) }) : [];
    case 4:
      return partitions ? one({ kind: "partition", links: drawPartition(random, options) }) : [];
    case 5:
      return hungDisks ? one({ kind: "hang", node, ms: random.between(100, 4_000) }) : [];
    case 6:
      if (!failingDisks) return [];
      return one({ kind: "fail", node, of: random.chance(85) ? "write" : "read" });
    default:
      return clogs ? drawClogs(random, options) : [];
  }
}

function drawCrash(random: Prng, how: Crash["how"], options: SwarmOptions): Crash {
  const isLoss = random.chance(options.trouble.lossesPercent);
  const loss = isLoss ? random.pick(["disk", "copy", "bit", "bit"] as const) : null;
  return { how, downMs: random.between(1, 3_000), loss };
}

/** Links stall one after another, and resume in a different order. */
function drawClogs(random: Prng, options: SwarmOptions): Drawn[] {
  const links = linksWhere(nameCount(options), () => random.chance(40));
  return links.map((link) => {
    const trouble = { kind: "clog", link, ms: random.between(50, 4_000) } as const;
    return { after: random.below(1_000), trouble };
  });
}

function drawPartition(random: Prng, options: SwarmOptions): string[] {
  const nodes = nameCount(options);
  const side = new Set(Array.from({ length: nodes }, (_, i) => i).filter(() => random.chance(50)));
  const hub = random.below(nodes);
  const kinds: readonly Cut[] = [
    () => false,
    (from, to) => side.has(from) !== side.has(to),
    (from, to) => side.has(from) && !side.has(to),
    () => random.chance(30),
    // Star and chain topologies: some nodes reach a quorum, and others reach only a neighbor.
    (from, to) => from !== hub && to !== hub,
    (from, to) => Math.abs(from - to) > 1,
    // One node can send but not receive.
    (_from, to) => to === hub,
  ];
  return linksWhere(nodes, random.pick(kinds));
}

/**
 * Schedules faults soon after elections, when few nodes have the leader's entries. Only a series of
 * such leaders leaves log tails with different terms.
 */
function drawLeaders(random: Prng, options: SwarmOptions): ScheduledFault[] {
  const schedule: ScheduledFault[] = [];
  const { deposePercent } = options.trouble;
  if (deposePercent === 0) return schedule;
  for (let leader = 1; leader <= LEADERS_MAX; leader++) {
    if (!random.chance(deposePercent)) continue;
    const afterMs = random.between(0, 4 * options.delayMaxMs + options.diskMaxMs);
    schedule.push({ when: { leader, afterMs }, trouble: drawLeaderFault(random, options) });
  }
  return schedule;
}

export function drawLeaderFault(random: Prng, options: SwarmOptions): LeaderFault {
  const kind = random.below(4);
  if (kind < 2) {
    const how = kind === 0 ? "kill" : "power";
    return { kind: "leader dies", ...drawCrash(random, how, options) };
  }
  // The leader keeps fewer than half of its peers, so it can replicate but not commit.
  const others = nameCount(options) - 1;
  const few = random.below(Math.ceil(others / 2) || 1);
  const places = Array.from({ length: few }, () => random.between(1, others));
  return { kind: "leader is cut off", with: places, ms: random.between(300, 2_000) };
}

/** Whether the link is cut. */
export type Cut = (from: number, to: number) => boolean;

/** Lists the links between `nodes` nodes for which `cut` returns true. */
export function linksWhere(nodes: number, cut: Cut): string[] {
  const all = Array.from({ length: nodes }, (_, i) => i);
  return all.flatMap((from) =>
    all.filter((to) => from !== to && cut(from, to)).map((to) => `n${from + 1}>n${to + 1}`),
  );
}
