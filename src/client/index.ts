/** The public exports of the client library. */
import "./nodejs-version.ts"; // Must be first: the other imports fail on an older Node.js.
export type { CallOptions } from "./transport/caller.ts";
export { type Backup, type ClientOptions, type CompactResult, QuorateClient } from "./client.ts";
export type {
  Cluster,
  ClusterStatus,
  LeaderStatus,
  Member,
  MemberChanges,
  NewMember,
} from "./cluster.ts";
export type { CampaignOptions, Election, Leadership } from "./locks/election.ts";
export { type Outcome, QuorateError } from "./error.ts";
export type { ErrorCode } from "./error-code.ts";
export type { Entries, Followed } from "./watch/follow.ts";
export type { Leader } from "./locks/leader-view.ts";
export type { Lease, LeaseKeys, Leases, LeaseState } from "./locks/leases.ts";
export type { CountOptions, ListAllOptions, ListOptions, Page, RangeOptions } from "./lists.ts";
export type { Guard, Lock, LockOptions, LockState } from "./locks/locks.ts";
export type {
  DeleteOptions,
  DeleteResult,
  IncrementOptions,
  IncrementResult,
  LifeOptions,
  PutOptions,
  PutResult,
  ReadOptions,
  WriteConditions,
} from "./single-keys.ts";
export type { EndpointStatus, NodeStatus } from "./status.ts";
export type { TlsOptions } from "./transport/tls-options.ts";
export type {
  Compare,
  GetOperation,
  Operation,
  OperationResult,
  PutOperation,
  Relation,
  Txn,
  TxnResult,
} from "./txn.ts";
export type { Change, UpdateOptions, UpdateResult } from "./update.ts";
export type {
  Child,
  NamedPrefix,
  Quota,
  QuotaOptions,
  Quotas,
  Sizes,
  Top,
  TopRow,
  Usage,
  UsageOptions,
} from "./usage.ts";
export type {
  AuthStatus,
  NewToken,
  Permission,
  PermissionRange,
  Role,
  Token,
  User,
  Users,
} from "./users.ts";
export type { Entry, Metadata, NamedKey, Value } from "./values.ts";
export type { WatchEventKind, WatchOptions } from "./watch/watch.ts";
export type {
  BookmarkEvent,
  GoneEvent,
  PutEvent,
  ResetEvent,
  WatchEvent,
} from "./watch/watch-stream.ts";
