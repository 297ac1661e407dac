/** Connects a node's queue of writes with the state of replication. */
import type { Clock } from "../../lib/clock.ts";
import { noteLateWrites } from "../raft/congestion.ts";
import type { Core } from "../raft/core.ts";
import { deliveredIndex } from "../raft/delivery.ts";
import type { Index, NodeId } from "../raft/types.ts";

export class Backlog {
  private readonly core: Core;
  private readonly clock: Pick<Clock, "now">;

  constructor(core: Core, clock: Pick<Clock, "now">) {
    this.core = core;
    this.clock = clock;
  }

  /** The last entry that has crossed the network. It may not be on any disk yet. */
  deliveredIndex(): Index {
    return deliveredIndex(this.core);
  }

  /** Tells this node, if it leads, that writes wait for too long at a member. */
  onLateWrites(member: NodeId): void {
    noteLateWrites(this.core, member, this.clock.now());
  }
}
