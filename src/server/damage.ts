/** Logs damaged or lost data, and starts and ends the node's recovery. */
import { must } from "../lib/assert.ts";
import type { NodeIdentity } from "../core/driver/identity.ts";
import { isRecovering } from "../core/raft/recovering.ts";
import { hasLostData, type RaftStatus } from "../core/raft/status.ts";
import { StorageError } from "../core/storage/storage-error.ts";
import type { RefusalCode } from "../net/peer/wire/identity.ts";
import { adviceFor } from "./bootstrap/diagnosis/advice.ts";
import { decide } from "./bootstrap/diagnosis/decision.ts";
import type { NodeComponents } from "./components.ts";
import type { Config } from "./config/config.ts";
import { failStop } from "./process/lifetime.ts";
import type { Log } from "./process/log.ts";
import { newIncarnation } from "./bootstrap/local-identity.ts";

type RecoveryParts = Pick<NodeComponents, "disk" | "self" | "opened" | "peerRegistry">;

type OpenedData = Omit<RecoveryParts, "disk"> & { readonly damage: string | null };

/** Logs what was found in the data directory. Throws StorageError if the node must not run. */
export function reportOpenedData(data: OpenedData, config: Config, log: Log): void {
  const { damage, self, opened } = data;
  const problem = unrecoverableError(data, config);
  if (problem !== null) throw problem;
  if (damage !== null)
    log.error(`${damage}; set aside as *.damaged: the data will be recovered from the other nodes`);
  if (isRecovering(self)) log.warn(RECOVERING_MESSAGE);
  for (const note of opened.notes) log.warn(note);
}

export const RECOVERING_MESSAGE =
  "this node is recovering: until it has caught up from the other nodes, it does not vote or " +
  "count toward a quorum";

/**
 * Whether a peer's refusal reveals new data loss: the peer has seen newer data from this member.
 */
export function revealsDataLoss(code: RefusalCode, self: Pick<NodeIdentity, "since">): boolean {
  return code === "OLDER_COPY" || (code === "NAME_IN_USE" && !isRecovering(self));
}

/**
 * Starts recovery under a new incarnation after a rollback. The recovering state is persisted
 * before the node continues or exits. Otherwise the next start would assume that no data was lost.
 */
export function beginRecovery(parts: RecoveryParts, config: Config, log: Log): void {
  const { disk, self, opened } = parts;
  const incarnation = newIncarnation();
  self.change(disk, { incarnation, since: null }, () => {
    const problem = unrecoverableError(parts, config);
    if (problem !== null) return failStop(log, problem);
    log.error(
      "the data directory was replaced by an older copy: this node has lost its later votes " +
        "and log entries, and will recover from the other nodes",
    );
    log.warn(RECOVERING_MESSAGE);
    opened.node.enqueue({ type: "recover", incarnation });
  });
}

type OpenParts = Omit<RecoveryParts, "disk" | "self"> & { readonly self: NodeIdentity };

/** The advice for a node whose log is open, or null if the node can continue. */
export function adviceWhileOpen(
  { self, opened, peerRegistry }: OpenParts,
  { dataDir, convertsEtcdData: isEtcd }: Config,
  isQuarantined: boolean,
): string | null {
  const { configuration, index: configuredAt } = opened.node.currentMembers();
  const { lastIndex: index, lastTerm: term } = opened.raft.core.log;
  const known = { id: self.id, identity: self, configuration, configuredAt, last: { index, term } };
  const facts = { ...known, peers: peerRegistry.all, damage: null, isQuarantined, isEtcd };
  const decision = decide(facts);
  return decision.action === "start" ? null : adviceFor(facts, decision, dataDir);
}

/** Returns an error if this node has lost data that its peers cannot restore, or else null. */
export function unrecoverableError(parts: OpenParts, config: Config): StorageError | null {
  const advice = adviceWhileOpen(parts, config, false);
  if (!parts.self.joined || advice === null) return null;
  return new StorageError(
    "the data directory was replaced by an older copy or an empty one, and the cluster may have " +
      `no quorum without this node. Put the newest directory back if you have it. ${advice}`,
  );
}

/** Marks the identity as recovered, once all received data is durable. */
export function endRecovery(
  { disk, self, opened }: RecoveryParts,
  now: RaftStatus,
  log: Log,
): void {
  const since = must(now.recoveredIndex, "recovery ended without a recovery entry");
  opened.wal.write(null, () => {
    // The node may have detected another data loss while it waited.
    if (hasLostData(opened.node.status())) return;
    self.change(disk, { since }, () => {
      log.info(
        `recovery is complete, up to entry ${since}: this node votes and counts toward a ` +
          "quorum again",
      );
    });
  });
}
