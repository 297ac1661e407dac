/** Checks the invariants of a single node, both on its state and between consecutive events. */
import { assert } from "../../../src/lib/assert.ts";
import {
  captureState,
  checkBasic,
  checkDelta,
  type NodeState,
} from "../../core/raft/invariants.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import type { SimNode } from "./sim-node.ts";

/** Keeps each node's previous state until its process restarts. */
export class NodeInvariants {
  private readonly states = new Map<NodeId, { generation: number; state: NodeState }>();

  /** Throws an error that names the node if its Raft core violates an invariant. */
  check({ id, generation, life }: SimNode): void {
    assert(life !== null, "the node is not running");
    const before = this.states.get(id);
    try {
      checkBasic(life.raft);
      if (before?.generation === generation) checkDelta(before.state, life.raft);
    } catch (cause) {
      throw new Error(`${id}: ${(cause as Error).message}`, { cause });
    }
    this.states.set(id, { generation, state: captureState(life.raft) });
  }
}
