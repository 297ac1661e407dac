/** Collects the reads that arrive between two turns, so that they share one read index. */
import type { Runtime } from "../../lib/clock.ts";
import type { Guard } from "../../lib/guard.ts";
import { TransientMap } from "../../lib/transient-map.ts";
import type { Ready } from "../raft/message.ts";
import type { Raft } from "../raft/raft.ts";
import type { Index } from "../raft/types.ts";
import { SuspendDetector } from "./suspend-detector.ts";

/**
 * How a read is proven linearizable: by a quorum that responded after the read arrived, or by the
 * leader's lease, which is safe while clock drift stays within its bound.
 */
export type ReadProof = "quorum" | "lease";

/** Receives the read index and its proof, or null if this node is not the leader. */
export type ReadDone = (index: Index | null, proof: ReadProof) => void;

export interface ReadBatchesDeps {
  readonly raft: Raft;
  readonly runtime: Runtime;
  readonly guard: Guard;
}

export class ReadBatches {
  private readonly deps: ReadBatchesDeps;
  private readonly suspend: SuspendDetector;
  /** Reads queued for the next turn, grouped by the weakest proof that they accept. */
  private queued: Readonly<Record<ReadProof, ReadDone[]>> = { quorum: [], lease: [] };
  private readonly pending = new TransientMap<number, ReadDone>();
  private token = 0;

  constructor(deps: ReadBatchesDeps) {
    this.deps = deps;
    this.suspend = new SuspendDetector(deps.runtime, deps.raft.core.options.electionMs);
  }

  get hasQueued(): boolean {
    return this.queued.quorum.length + this.queued.lease.length > 0;
  }

  /** Whether Raft has reads that it has not confirmed yet. */
  get hasPending(): boolean {
    return this.pending.size > 0;
  }

  add(done: ReadDone, proof: ReadProof): void {
    this.queued[proof].push(done);
  }

  /** Passes the queued reads to Raft. */
  begin(): void {
    if (!this.hasQueued) return;
    const { quorum, lease } = this.queued;
    this.queued = { quorum: [], lease: [] };
    this.startBatch(quorum, "quorum");
    this.startBatch(lease, "lease");
  }

  /** Responds to the reads that Raft has confirmed or lost. */
  complete(ready: Pick<Ready, "reads" | "readsLost">): void {
    for (const { token, index, byLease } of ready.reads) {
      this.completeRead(token, index, byLease ? "lease" : "quorum");
    }
    for (const token of ready.readsLost) this.completeRead(token, null, "quorum");
  }

  private startBatch(reads: readonly ReadDone[], wanted: ReadProof): void {
    if (reads.length === 0) return;
    const { raft, runtime, guard } = this.deps;
    const token = ++this.token;
    const respond: ReadDone = (index, proof) => {
      for (const done of reads) guard.contained("a read", () => done(index, proof));
    };
    const now = runtime.now();
    const lease = wanted === "lease" && !this.suspend.mayHaveSuspended(now) ? { now } : null;
    if (raft.read(token, lease)) this.pending.set(token, respond);
    else respond(null, wanted);
  }

  private completeRead(token: number, index: Index | null, proof: ReadProof): void {
    const respond = this.pending.get(token);
    this.pending.delete(token);
    respond?.(index, proof);
  }
}
