/** Captures the state for a snapshot, so that commands can continue while it is encoded. */
import type { Guard } from "../../../lib/guard.ts";
import { authSnapshotRecords } from "../auth/codec.ts";
import type { ReplicatedState } from "../state.ts";
import { encodeSnapshot, type FrozenStore, type StateFields } from "./writer.ts";

/** `applied` describes the commands that have led to this state. */
export function freezeState(
  state: ReplicatedState,
  applied: Omit<StateFields, "nextLease">,
  guard: Guard,
): FrozenStore {
  const { keyspace, leases, responses, users, quota, format, clusterIds } = state;
  const view = guard.critical(() => {
    leases.detachPending();
    return keyspace.freeze();
  });
  const fields = {
    ...applied,
    leases: leases.freeze(),
    nextLease: leases.nextId,
    responses: responses.freeze(),
    users: authSnapshotRecords(users),
    quota,
    format,
    clusterIds,
    alarms: state.alarms,
    times: state.times.freeze(applied.time),
    prefixQuotas: state.prefixQuotas.all,
    endedTtls: leases.ended.freeze(view.compactRevision),
  };
  return {
    view,
    fields,
    chunks: () => encodeSnapshot(view, fields),
    release: () => guard.critical(() => keyspace.release(view)),
  };
}
