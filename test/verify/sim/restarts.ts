/**
 * Invariant I16: after a clean shutdown, a node never serves an older state than it served before.
 */
import { assert, must } from "../../../src/lib/assert.ts";
import { hasRestoredState } from "../../../src/core/driver/restart.ts";
import type { KvService } from "../../../src/service/kv-service.ts";
import { machineId } from "./configurations.ts";
import { coreOf, type SimProcess, type SimNode } from "./sim-node.ts";
import type { RareStateCounter } from "./rare-state-counter.ts";

/** Assumes the worst case: a node serves as early as allowed, without reaching a quorum. */
export class Restarts {
  /** The applied index of each machine at its last clean shutdown, keyed by machine id. */
  private readonly served = new Map<string, number>();
  private readonly serving = new WeakSet<SimProcess>();
  private readonly sometimes: RareStateCounter;

  constructor(sometimes: RareStateCounter) {
    this.sometimes = sometimes;
  }

  start(node: SimNode, life: SimProcess, service: KvService): void {
    // A node cannot detect a rollback of its disk until a peer reports it.
    if (node.isRolledBack) this.served.delete(machineId(node));
    service.whenCaughtUp(() => this.open(node, life));
  }

  afterEvent(node: SimNode): void {
    const life = must(node.life, "the node is not running");
    if (this.serving.has(life) || !hasRestoredState(life)) return;
    if (this.served.has(machineId(node)) && coreOf(node).leader === null) {
      this.sometimes.saw("a node served without a leader after a clean shutdown");
    }
    this.open(node, life);
  }

  /** Calls `done` when the process may exit, unless it crashes first. */
  shutDown(node: SimNode, done: () => void): void {
    const life = must(node.life, "the node is not running");
    const served = this.serving.has(life) ? life.raft.core.log.applied : null;
    life.node.commitRecorder.finish(() => {
      if (served !== null) {
        assert(life.wal.commitRecord !== null, () => `${node.id} will not serve without a leader`);
        this.served.set(machineId(node), served);
      }
      done();
    });
  }

  private open(node: SimNode, life: SimProcess): void {
    if (node.life !== life) return;
    const { applied } = life.raft.core.log;
    const before = this.served.get(machineId(node)) ?? 0;
    assert(
      applied >= before,
      () => `${node.id} serves index ${applied}, but served ${before} earlier`,
    );
    this.serving.add(life);
    life.node.commitRecorder.start();
  }
}
