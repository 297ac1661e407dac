/** The types of the commands in the log. command.ts encodes them. */
import type { AuthChange } from "../auth/change.ts";
import type { AuthInfo } from "../auth/users.ts";
import type { Condition } from "./compare.ts";
import type { ClusterIds } from "../format.ts";
import type { Import } from "./import.ts";
import type { Key } from "../mvcc/key.ts";
import type { LeaseChoice, Txn, ValueChoice } from "./operation.ts";
import type { PrefixQuotaChange } from "../prefix-quotas.ts";
import type { LeaseId } from "../mvcc/version.ts";

/** A change of one key, made only if all the conditions hold. */
export interface Change {
  readonly key: Key;
  /** Evaluated in order. The first condition that fails determines the error code. */
  readonly conditions: readonly Condition[];
  /** Whether the result includes the key's previous version. */
  readonly returnPrevious: boolean;
}

export type Put = Change & {
  readonly type: "put";
  readonly value: ValueChoice;
  /** Omitted for a key without a lease. */
  readonly lease?: LeaseChoice;
};
export type Delete = Change & { readonly type: "delete" };
/** The cluster's storage limit, chosen so that the data fits on every member. */
export interface Quota {
  /** The limit on `usedBytes` (see quota.ts). */
  readonly bytes: number;
  /** Set while no majority has enough disk space. Writes that add data are then rejected. */
  readonly isDiskLow: boolean;
  /** History counts as used until a client compacts it, as in etcd. Otherwise it is trimmed. */
  readonly keepsHistory?: true;
  /**
   * The quota was raised above the members' capacity, to fit data written before quotas existed.
   */
  readonly isInherited?: true;
  /** The quota was set by etcd's flag, so usage is estimated as the size of etcd's database. */
  readonly countsLikeEtcd?: true;
}

/** alarms.ts describes the kinds. */
export interface Alarm {
  readonly kind: "noSpace" | "corrupt" | "refused" | "import";
  /** For `refused` and `import`, a node id. Otherwise the operator's member id, in decimal. */
  readonly member: string;
  /** For `refused`, the free space needed to clear the alarm. */
  readonly neededBytes: number;
}

export interface AlarmChange extends Alarm {
  readonly isOn: boolean;
}

/** A command without an idempotency key and an author. */
export type PlainCommand =
  | Put
  | Delete
  | (Txn & { readonly type: "txn" })
  /** Makes revisions before `revision` unreadable. */
  | { readonly type: "compact"; readonly revision: number }
  /** Creates a lease. An `id` of 0 selects the next free id. */
  | { readonly type: "grant"; readonly id: LeaseId; readonly ttlMs: number }
  /** `renew` restarts the TTLs of the leases. `expire` revokes those whose deadline has passed. */
  | { readonly type: "renew" | "expire"; readonly ids: readonly LeaseId[] }
  /** Ends a lease, and deletes its keys. */
  | { readonly type: "revoke"; readonly id: LeaseId }
  /** Only advances cluster time. */
  | { readonly type: "clock" }
  /** The leader's wall clock at this entry, from which later revisions get their times. */
  | { readonly type: "time"; readonly unixMs: number }
  /**
   * Raises the revision to at least `revision`, and compacts there. It is the first command after a
   * restore, because clients may have seen later revisions than the backup has.
   */
  | { readonly type: "bump"; readonly revision: number }
  /** Sets the quota. */
  | (Quota & { readonly type: "quota" })
  /** Raises the command format, once all members support it (see format.ts). Never lowers it. */
  | { readonly type: "format"; readonly format: number; readonly clusterIds?: ClusterIds }
  /** Changes users, roles or tokens. */
  | { readonly type: "auth"; readonly change: AuthChange }
  | (AlarmChange & { readonly type: "alarm" })
  | { readonly type: "prefixQuota"; readonly change: PrefixQuotaChange }
  | (Import & { readonly type: "import" });

/** A command with an idempotency key. Retries with the same key are applied only once. */
export type IdempotentCommand = {
  readonly type: "once";
  /** 1 to IDEMPOTENCY_KEY_MAX characters of ASCII. */
  readonly key: string;
  /** A type that allows an idempotency key: see traits.ts. */
  readonly command: PlainCommand;
};

/** A command with its author. */
export type AuthenticatedCommand = {
  readonly type: "as";
  readonly author: AuthInfo;
  /** An `auth` or `once` command, or any command that `once` may wrap. */
  readonly command: PlainCommand | IdempotentCommand;
};

export type Command = PlainCommand | IdempotentCommand | AuthenticatedCommand;
