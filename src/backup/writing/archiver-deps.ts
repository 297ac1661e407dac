/** The dependencies of the archiver, which a node or the simulator provides. */
import type { RaftNode } from "../../core/driver/node.ts";
import type { KvStore } from "../../core/kv/store.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Log } from "../../lib/log.ts";
import type { Backups, UploadClaim } from "../../service/backups.ts";
import type { BackupRetention } from "../../service/backup-retention.ts";
import type { Origin } from "../layout/archive-format.ts";
import type { LogSource } from "./archive-queue.ts";
import type { BackupSettings } from "./archive-steps.ts";
import type { BackupTarget } from "../targets/target.ts";

/** What the archiver needs from its node. */
export interface BackupSource extends LogSource {
  readonly id: string;
  readonly node: Pick<RaftNode<unknown>, "whenReached">;
  readonly store: LogSource["store"] & Pick<KvStore, "listen" | "heldBytes">;
  readonly backups: Pick<Backups, "begin">;
  /** The timeout of a call to a member. */
  readonly peerMs: number;
  /** See `backupRankOf`. */
  rank(): number | null;
  /** The number of voters. */
  voters(): number;
  /** Whether another member responds, and may have the entries after `index`. */
  mayPeerContinue(index: number): Promise<boolean>;
  /** The claims of the other members that respond. */
  peerClaims(): Promise<readonly UploadClaim[]>;
  /** The `archivedIndex` of each other member that responds, and knows one. */
  peerArchivedIndexes(): Promise<readonly number[]>;
  /** Updates the reports of the members that run, on which the next two methods rely. */
  fetchReports(): Promise<void>;
  /** Which backups the members keep. Null while this node waits for a member's first report. */
  memberRetentions(): readonly BackupRetention[] | null;
  /** Whether another member is known to encrypt its uploads to this location. */
  isEncryptedByPeer(): boolean;
  /** The cluster id, or null until the cluster's first command has set it. */
  clusterId(): string | null;
  /** The cluster that this one was restored from, if the restore ran on this node. */
  origin(): Origin | null;
  isQuarantined(): boolean;
  /** See `KvService.isCatchingUp`. */
  isCatchingUp(): boolean;
  /** Whether a majority has had this node's state digest after this many commands. */
  isConfirmed(commands: number): boolean;
  /** How often this node, as the leader, has seen a member diverge. */
  divergences(): number;
}

export interface ArchiverDeps {
  readonly source: BackupSource;
  readonly target: BackupTarget;
  readonly settings: BackupSettings;
  readonly clock: Clock;
  /** Returns Unix milliseconds. It only names backups, and tells ages after a restart. */
  readonly wallClock: () => number;
  readonly log: Log;
  /** Resolves when the next slice of long work may run. */
  readonly pause: () => Promise<void>;
  /** Asks for a tick before the next regular one. */
  readonly tickNow: () => void;
  /** Fires at shutdown. */
  readonly signal: AbortSignal;
}
