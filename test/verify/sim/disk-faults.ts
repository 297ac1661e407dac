/** Injects latency, hangs and failures into the operations of a simulated disk. */
import type { Prng } from "../../support/prng.ts";
import type { CompleteOperation, Schedule } from "./disk.ts";
import type { EventQueue } from "./events.ts";
import type { SimOptions } from "./options.ts";
import type { RareStateCounter } from "./rare-state-counter.ts";

/** The process that uses the disk. */
interface DiskUser {
  /** Changes whenever the process starts or stops. */
  readonly generation: number;
  readonly leads: boolean;
  /** Runs `action` unless the process of that generation has exited. */
  run(generation: number, action: () => void): void;
  /** Called when a disk operation fails. */
  failDisk(complete: CompleteOperation): void;
}

export interface DiskFaultsDeps {
  readonly user: DiskUser;
  readonly random: Prng;
  readonly options: SimOptions;
  readonly events: EventQueue;
  readonly sometimes?: RareStateCounter | undefined;
}

export class DiskFaults {
  hangs = false;
  /** The kind of operation that fails next. "write" includes fsync. */
  failing: "write" | "read" | null = null;
  /** The time that a slow disk adds to each operation that syncs. */
  extraSyncMs = () => 0;
  /** When the last operation with such a delay ends. */
  slowUntil = 0;
  private readonly held: (() => void)[] = [];
  /** The operations of `withoutFaults`, or null outside of it. */
  private immediate: CompleteOperation[] | null = null;
  private readonly deps: DiskFaultsDeps;

  constructor(deps: DiskFaultsDeps) {
    this.deps = deps;
  }

  readonly schedule: Schedule = ({ kind }, complete) => {
    if (this.immediate !== null) return void this.immediate.push(complete);
    const { user, random, options, events, sometimes } = this.deps;
    const { generation, leads: wasLeader } = user;
    const slow = random.chance(options.slowDiskPercent);
    const ms = random.between(0, slow ? options.diskMaxMs * 20 : options.diskMaxMs);
    const extraMs = kind === "read" ? 0 : this.extraSyncMs();
    if (extraMs > 0) this.slowUntil = Math.max(this.slowUntil, events.now + ms + extraMs);
    events.after(ms + extraMs, () => {
      if (generation !== user.generation) return;
      if (this.failing === (kind === "read" ? "read" : "write")) return user.failDisk(complete);
      const finish = () =>
        user.run(generation, () => {
          if (kind === "append" && wasLeader && !user.leads) {
            sometimes?.saw("a disk write completed after the leader had stepped down");
          }
          complete();
        });
      if (this.hangs) this.held.push(finish);
      else finish();
    });
  };

  /** Completes all operations that `work` leads to, in no simulated time. */
  withoutFaults(work: () => void): void {
    this.immediate = [];
    work();
    for (const complete of this.immediate) complete();
    this.immediate = null;
  }

  /** Ends a hang and completes the blocked operations. */
  release(): void {
    this.hangs = false;
    for (const complete of this.held.splice(0)) complete();
  }

  /** Drops the blocked operations after the process has exited. */
  reset(): void {
    this.held.length = 0;
    this.hangs = false;
  }
}
