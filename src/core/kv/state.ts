/** The state of the state machine, and the rules by which the next command changes it. */
import type { RaisedAlarm } from "./alarms.ts";
import type { Users } from "./auth/users.ts";
import type { KeysAndLeases } from "./commands/changes.ts";
import type { Quota } from "./commands/command.ts";
import type { ClusterIds } from "./format.ts";
import type { IdempotencyTable } from "./idempotency.ts";
import type { RevisionTimes } from "./mvcc/revision-times.ts";
import type { PrefixQuotas } from "./prefix-quotas.ts";
import { type Rules, rulesOfFormat } from "./rules.ts";

/** The replicated state that commands change. */
export interface ReplicatedState extends KeysAndLeases {
  readonly responses: IdempotencyTable;
  readonly users: Users;
  readonly times: RevisionTimes;
  quota: Quota;
  /** The command format that all members support. */
  format: number;
  clusterIds: ClusterIds | null;
  alarms: readonly RaisedAlarm[];
  prefixQuotas: PrefixQuotas;
}

/** The initial quota, until a leader sets one. */
export const NO_QUOTA: Quota = { bytes: Number.MAX_SAFE_INTEGER, isDiskLow: false };

/**
 * Selects the rules for the next command. The second release applies format 2's rules even before
 * it raises the format. A state with a quota or a bump was written by at least that release,
 * because the first release supports neither.
 */
export function rulesOf(state: ReplicatedState): Rules {
  const isFirst =
    state.format === 1 && state.quota === NO_QUOTA && state.keyspace.bumpRevision === 0;
  return rulesOfFormat(isFirst ? 1 : Math.max(2, state.format));
}
