/** Faults that never end by themselves, for the nodes outside a healthy majority. */
import type { Prng } from "../../support/prng.ts";
import type { EventQueue } from "./events.ts";
import type { SimNetwork } from "./network.ts";
import { ELECTION_MS, TICK_MS } from "./options.ts";
import type { SimNode } from "./sim-node.ts";

/** All faults have begun, and all restarts have ended, after this time. */
export const ONSET_MS = 6 * ELECTION_MS;

const DISK_FAULTS = ["none", "none", "hung", "hung", "slow", "full"] as const;
const PROCESS_FAULTS = ["pauses", "frozen", "crash loop", "down"] as const;

export interface LastingFaultsDeps {
  readonly events: EventQueue;
  readonly network: SimNetwork;
  readonly random: Prng;
  readonly trace: (line: string) => void;
}

export class LastingFaults {
  /** The nodes whose process does not run all the time. */
  readonly interrupted = new Set<SimNode>();
  private readonly deps: LastingFaultsDeps;
  private readonly cut = new Set<string>();
  private isOver = false;

  constructor(deps: LastingFaultsDeps) {
    this.deps = deps;
  }

  /** Breaks the faulty nodes and their links, and restarts some healthy nodes, in any order. */
  begin(healthy: readonly SimNode[], faulty: readonly SimNode[]): void {
    const { random } = this.deps;
    // With a bridge, the faulty nodes reach each other and one healthy node: a quorum of their own.
    const bridge = random.chance(40) ? random.pick(healthy) : null;
    const cutPercent = random.pick([0, 15, 30, 50]);
    const isCut = (other: SimNode) =>
      bridge === null ? random.chance(cutPercent) : other !== bridge && healthy.includes(other);
    for (const node of faulty) {
      this.soon(() => this.breakDisk(node));
      if (random.chance(30)) this.soon(() => this.breakProcess(node));
      for (const other of [...healthy, ...faulty]) {
        if (other === node || !isCut(other)) continue;
        const [out, back] = [`${node.id}>${other.id}`, `${other.id}>${node.id}`];
        this.soon(() => this.cutLinks(random.pick([[out], [back], [out, back]])));
      }
    }
    for (const node of healthy) {
      if (random.chance(25)) this.soon(() => this.restart(node, random.below(ONSET_MS / 2)));
    }
  }

  /** Cuts all links between the two groups at once. */
  separate(healthy: readonly SimNode[], faulty: readonly SimNode[]): void {
    this.cutLinks(
      healthy.flatMap((one) => faulty.flatMap(({ id }) => [`${one.id}>${id}`, `${id}>${one.id}`])),
    );
  }

  /** Stops renewing the faults. The caller restores the disks and the links. */
  end(): void {
    this.isOver = true;
  }

  areLinked(one: SimNode, other: SimNode): boolean {
    return !this.cut.has(`${one.id}>${other.id}`) && !this.cut.has(`${other.id}>${one.id}`);
  }

  private cutLinks(links: readonly string[]): void {
    this.deps.trace(`lasting: cut ${links.join(" ")}`);
    for (const link of links) this.cut.add(link);
    this.deps.network.partition(this.cut);
  }

  private breakDisk(node: SimNode): void {
    const { random, trace } = this.deps;
    const fault = random.pick(DISK_FAULTS);
    const syncMs = fault === "slow" ? random.pick([100, 400, 2_000, 5_000, 20_000]) : 0;
    if (fault !== "none") trace(`lasting: ${node.id} has a ${fault} disk ${syncMs || ""}`);
    node.diskFaults.extraSyncMs = () => (this.isOver ? 0 : syncMs);
    // A hang blocks every file, including the identity and the saved peers. It outlasts restarts.
    if (fault === "hung") this.repeat(TICK_MS, () => void (node.diskFaults.hangs = true));
    if (fault === "full") this.repeat(TICK_MS, () => node.disk.limit(0));
  }

  private breakProcess(node: SimNode): void {
    const { random, trace } = this.deps;
    const fault = random.pick(PROCESS_FAULTS);
    const offMs = random.pick([20, 200, 500, 2_000]);
    const onMs = random.pick([15, 200, 700, 2_000]);
    trace(`lasting: ${node.id} ${fault}, off ${offMs}, on ${onMs}`);
    this.interrupted.add(node);
    if (fault === "pauses") this.repeat(offMs + onMs, () => node.pause(offMs, false));
    if (fault === "frozen") this.freeze(node);
    if (fault === "crash loop") this.repeat(offMs + onMs, () => this.restart(node, offMs));
    if (fault === "down") this.repeat(1, () => this.restart(node, 10 * ELECTION_MS));
  }

  /** Each pause begins before the previous one has released its callbacks. */
  private freeze(node: SimNode): void {
    this.repeat(ELECTION_MS, () => node.pause(ELECTION_MS, false));
  }

  private restart(node: SimNode, downMs: number): void {
    // Another start would hide a rollback: see docs/DESIGN-NOTES.md#older-copies.
    if (!node.isRunning || node.isRolledBack) return;
    node.stop(this.deps.random.pick(["kill", "power"] as const));
    this.deps.events.after(downMs, () => {
      if (node.isPresent && !node.isRunning) node.start();
    });
  }

  private soon(run: () => void): void {
    const { events, random } = this.deps;
    events.after(random.chance(50) ? 0 : random.below(ONSET_MS / 2), run);
  }

  private repeat(everyMs: number, run: () => void): void {
    if (this.isOver) return;
    this.deps.events.after(everyMs, () => this.repeat(everyMs, run));
    run();
  }
}
