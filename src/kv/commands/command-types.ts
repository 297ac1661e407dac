/** What can be asked of the store through the log. command.ts has the bytes. */
import type { AuthChange } from "../auth/change.ts";
import type { Author } from "../auth/users.ts";
import type { Condition } from "./compare.ts";
import type { ClusterIds } from "../format.ts";
import type { Import } from "./import.ts";
import type { Key } from "../mvcc/key.ts";
import type { LeaseChoice, Txn, ValueChoice } from "./operation.ts";
import type { LeaseId } from "../mvcc/version.ts";

/** A change of one key, made only if all the conditions hold. */
export interface Change {
  readonly key: Key;
  /** In the order in which they are judged: the first that fails decides. */
  readonly conditions: readonly Condition[];
  /** Whether the result shall carry what the key was before. */
  readonly returnPrevious: boolean;
}

export type Put = Change & {
  readonly type: "put";
  readonly value: ValueChoice;
  /** Left out: none. */
  readonly lease?: LeaseChoice;
};
export type Delete = Change & { readonly type: "delete" };
/** What all members have room for. */
export interface Quota {
  /** Of memory, as `usedBytes` in quota.ts counts it. */
  readonly bytes: number;
  /** The disk of a member is nearly full, so nothing may be added. */
  readonly isDiskLow: boolean;
  /** History counts as used until a client compacts it, as in etcd. By default it gives way. */
  readonly keepsHistory?: true;
  /** Above the capacity of the members, for data that the cluster held before it had a quota. */
  readonly isInherited?: true;
  /** It stands for etcd's quota, so data counts no more than it takes in etcd's database. */
  readonly countsLikeEtcd?: true;
}

/** alarms.ts describes the kinds. */
export interface Alarm {
  readonly kind: "noSpace" | "corrupt" | "refused" | "import";
  /** For `refused` and `import`, a node id. Otherwise the operator's member id, in decimal. */
  readonly member: string;
  /** For `refused`, the free space at which it ends. */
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
  /** Makes a lease. `id` 0: the next free one. */
  | { readonly type: "grant"; readonly id: LeaseId; readonly ttlMs: number }
  /** `renew` restarts their TTLs. `expire` revokes those whose deadline has passed. */
  | { readonly type: "renew" | "expire"; readonly ids: readonly LeaseId[] }
  /** Ends a lease, and deletes its keys. */
  | { readonly type: "revoke"; readonly id: LeaseId }
  /** Only moves cluster time on. */
  | { readonly type: "clock" }
  /**
   * Raises the revision to at least `revision`, and compacts there. It is the first command after a
   * restore, when clients know later revisions than the state has.
   */
  | { readonly type: "bump"; readonly revision: number }
  /** How much the state may hold from now on. */
  | (Quota & { readonly type: "quota" })
  /** All members can read commands of this format: see format.ts. It never goes back. */
  | { readonly type: "format"; readonly format: number; readonly clusterIds?: ClusterIds }
  /** Changes users, roles or tokens. */
  | { readonly type: "auth"; readonly change: AuthChange }
  | (AlarmChange & { readonly type: "alarm" })
  | (Import & { readonly type: "import" });

/** Carried out once, however often it comes under this key. */
export type Once = {
  readonly type: "once";
  /** 1 to IDEMPOTENCY_KEY_MAX characters of ASCII. */
  readonly key: string;
  /** None of `renew`, `expire`, `bump`, `quota`, `format`, `auth` and `alarm`. */
  readonly command: PlainCommand;
};

/** A command with its author. */
export type As = {
  readonly type: "as";
  readonly author: Author;
  /** Any command that `Once` can have, a `Once`, or `auth`. */
  readonly command: PlainCommand | Once;
};

export type Command = PlainCommand | Once | As;
