/** Lists, raises and disarms the alarms of the cluster. See kv/alarms.ts. */
import type { ReadBarrier } from "./leader/read-barrier.ts";
import { QUOTA_WARNING_RATIO } from "./space/space-warning.ts";
import { activeAlarms, type AlarmChange, type RaisedAlarm } from "../core/kv/alarms.ts";
import { encodeCommand } from "../core/kv/commands/command.ts";
import { FIXED_RULES } from "../core/kv/rules.ts";
import type { KvStore } from "../core/kv/store.ts";
import type { Clock, Millis } from "../lib/clock.ts";
import type { Timeouts } from "../lib/timeouts.ts";
import type { RaftNode } from "../core/driver/node.ts";
import type { NodeId } from "../core/raft/types.ts";
import type { Call } from "../net/request/call.ts";
import { asServiceError } from "../net/request/errors.ts";
import type { Permissions } from "./auth/permissions.ts";
import type { Propagation } from "./auth/propagation.ts";

export interface AlarmsDeps {
  readonly store: Pick<KvStore, "alarms" | "quota" | "usedBytes" | "format">;
  readonly node: Pick<RaftNode<unknown>, "clusterTime">;
  readonly leaders: { readonly self: NodeId };
  readonly clock: Pick<Clock, "now">;
  readonly readBarrier: Pick<ReadBarrier, "waitLinearizable" | "refreshPermissions">;
  readonly permissions: Pick<Permissions, "authorize">;
  readonly propagation: Pick<Propagation, "complete">;
  /** Proposes a command, and resolves when it is applied. See `Writer.write`. */
  readonly write: (command: Uint8Array, deadline: Millis) => Promise<unknown>;
  readonly timeouts: Pick<Timeouts, "peerMs">;
}

export class Alarms {
  readonly #deps: AlarmsDeps;
  /** The in-flight proposal of an alarm for a rejected write, or null. */
  #raising: Promise<unknown> | null = null;

  constructor(deps: AlarmsDeps) {
    this.#deps = deps;
  }

  /** The alarms in this node's state. Omits the import lock, which is not a fault. */
  get active(): readonly RaisedAlarm[] {
    const { store, node } = this.#deps;
    const all = activeAlarms(store.alarms, store, node.clusterTime());
    return all.filter(({ kind }) => kind !== "import");
  }

  /** Like `active`, but first catches up if there is a leader. */
  async list(call: Call): Promise<readonly RaisedAlarm[]> {
    await this.#deps.readBarrier.refreshPermissions(call);
    return this.active;
  }

  /** Requires an operator. Resolves when all reachable members have applied the change. */
  async change(change: AlarmChange, call: Call): Promise<void> {
    const { readBarrier, permissions, write, propagation } = this.#deps;
    // The command has no author, so only this node checks permissions. They must be current.
    await readBarrier.waitLinearizable(call);
    permissions.authorize(call, "operator");
    await write(encodeCommand({ type: "alarm", ...change }), call.deadline);
    await propagation.complete(call.deadline);
  }

  /** Takes, renews or releases the import lock. */
  async setImportLock(isOn: boolean, call: Call): Promise<void> {
    const { readBarrier, permissions, leaders, write } = this.#deps;
    await readBarrier.waitLinearizable(call);
    permissions.authorize(call, "root");
    const lock = { kind: "import", member: leaders.self, neededBytes: 0, isOn } as const;
    await write(encodeCommand({ type: "alarm", ...lock }), call.deadline);
  }

  /** Raises the alarm after a write of this size was rejected for space. */
  async onRefused(bytes: number, deadline: Millis): Promise<void> {
    const { store, node, clock, leaders, write } = this.#deps;
    const { quota, usedBytes } = store;
    const isKnown = this.active.some(({ kind, raisedAt }) => {
      const isRecent = node.clusterTime() - raisedAt < FIXED_RULES.alarmLingerMs / 2;
      return kind === "noSpace" || (kind === "refused" && (isRecent || !quota.keepsHistory));
    });
    if (isKnown) return;
    // Caps the required space, so that one huge rejected write cannot keep the alarm raised.
    const wanted = Math.min(bytes, Math.floor(quota.bytes * (1 - QUOTA_WARNING_RATIO)));
    const neededBytes = quota.isDiskLow ? 0 : Math.max(wanted, quota.bytes - usedBytes + 1);
    const alarm = { kind: "refused", member: leaders.self, neededBytes } as const;
    const command = encodeCommand({ type: "alarm", isOn: true, ...alarm });
    const until = Math.min(deadline, clock.now() + this.#deps.timeouts.peerMs) as Millis;
    // If the proposal fails, the next rejected write tries again.
    this.#raising ??= write(command, until)
      .catch(asServiceError)
      .finally(() => (this.#raising = null));
    await this.#raising;
  }
}
