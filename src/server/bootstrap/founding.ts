/**
 * Before a founder without data starts, finds out whether its cluster exists already. After a
 * restore, a move or a swap from etcd, that cluster's id does not follow from the settings.
 *
 * A member of such a cluster confirms that it exists only if the caller has a member's peer URL and
 * the same token. The caller must also list either the same founders or the current members.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { NodeIdentity } from "../../core/driver/identity.ts";
import type { NodeId } from "../../core/raft/types.ts";
import type { Disk } from "../../core/storage/disk.ts";
import { snapshotPosition } from "../../core/storage/snapshot-files.ts";
import { StorageError } from "../../core/storage/storage-error.ts";
import { timeoutsFor } from "../../lib/timeouts.ts";
import type { OriginReply } from "../../net/peer/wire/call-schemas.ts";
import type { HttpTransport } from "../../net/peer/sending/http-transport.ts";
import { asCallError, PeerCallError } from "../../net/peer/sending/peer-link.ts";
import { hasHadData } from "./directory/contents.ts";
import { memberPathsOf } from "./directory/member-directory.ts";
import { refusalMessage } from "./directory/refusals.ts";
import { retryDelayMs, waitingMessage } from "./first-start.ts";
import { awaitsBackups, decideFounding } from "./founding-decision.ts";
import { shouldJoin } from "./join.ts";
import { JoinErrorLog } from "./join-errors.ts";
import { isFounderAsConfigured } from "./load-identity.ts";
import { type PeerJoinOptions, tryToJoin, withJoiningPort } from "./peer-join.ts";
import { finalStatusHandler } from "./swap/status.ts";

export interface FoundingOptions extends PeerJoinOptions {
  readonly disk: Disk;
  readonly onWaiting: (what: string) => void;
  /** Whether the settings ask for a restore, or for a check of the backups. */
  readonly usesBackups: boolean;
  /** Does that. Resolves to the restored identity, or to null if the cluster may start empty. */
  readonly startFromBackups: (mayRestore: boolean) => Promise<NodeIdentity | null>;
}

export interface Founding {
  /** If it differs from the stored identity, it is written when the first start is complete. */
  readonly identity: NodeIdentity;
  /** Whether all other members have confirmed that this node has never run in their cluster. */
  readonly isConfirmed?: true;
}

/** What a founder tells the others while it waits. */
interface Progress {
  hasUncheckedBackups: boolean;
}

/**
 * Waits until it is clear which cluster the node belongs to. Does nothing for a node that has data,
 * or that joins. Rejects with OperatorError, and with AbortError when the signal fires.
 */
export async function settleFounding(
  identity: NodeIdentity,
  options: FoundingOptions,
): Promise<Founding> {
  const { config, disk, usesBackups } = options;
  const hasData = disk.list().some((name) => snapshotPosition(name) !== null);
  const joins = shouldJoin(config) && !isFounderAsConfigured(identity, config);
  if (identity.joined || hasData || joins) return { identity };
  const others = identity.bootstrap.members.filter(({ id }) => id !== identity.id);
  if (others.length === 0) {
    checkMayStartEmpty(options);
    return { identity: (await options.startFromBackups(true)) ?? identity };
  }
  const progress: Progress = { hasUncheckedBackups: usesBackups };
  const handlers = {
    origin: () => ({ type: "empty", usesBackups: progress.hasUncheckedBackups }) as const,
    swap: finalStatusHandler(disk, identity.cluster),
  };
  return withJoiningPort({ incarnation: identity.incarnation, handlers }, options, (transport) => {
    transport.setPeers(new Map(others.map(({ id, peerUrl }) => [id, peerUrl])));
    return askUntilSettled(identity, { transport, progress }, options);
  });
}

async function askUntilSettled(
  identity: NodeIdentity,
  { transport, progress }: { readonly transport: HttpTransport; readonly progress: Progress },
  options: FoundingOptions,
): Promise<Founding> {
  const { config, log, signal } = options;
  let { usesBackups } = options;
  const { id, cluster, incarnation } = identity;
  const founders = identity.bootstrap.voters;
  const own = { id, cluster, founders, prefersJoining: shouldJoin(config) };
  const asked = { cluster, peers: founders.filter((peer) => peer !== id) };
  const joining = { ...options, transport, incarnation, errors: new JoinErrorLog(log) };
  const logged = new Set<string>();
  const waitFor = (what: string, message = `waiting for ${what}`): void => {
    options.onWaiting(what);
    if (!logged.has(what)) log.info(message);
    logged.add(what);
  };
  for (let round = 0; ; round++) {
    const replies = await askForOrigins(asked, transport, timeoutsFor(config.electionMs).peerMs);
    // A founder that exits because of its backups must not be outvoted.
    usesBackups ||= [...replies.values()].some(awaitsBackups);
    const decision = decideFounding({ ...own, ...progress, usesBackups, replies });
    const hasMember = [...replies.values()].some(({ type }) => type === "member");
    if (decision.action !== "wait" && !hasMember) checkMayStartEmpty(options);
    if (decision.action === "found") return { identity };
    if (decision.action === "use-backups") {
      const restored = await options.startFromBackups(decision.mayRestore);
      if (restored !== null) return { identity: restored };
      progress.hasUncheckedBackups = false;
      continue;
    }
    if (decision.action === "vote") {
      log.info("the cluster was restored at another member: this node gets its data from there");
      return { identity: { ...identity, cluster: decision.cluster }, isConfirmed: true };
    }
    if (decision.action === "rejoin") {
      waitFor("a leader, as this node has no data and its cluster exists already");
      for (const peer of decision.through) {
        const joined = await tryToJoin(peer, joining);
        if (joined !== null) return { identity: joined };
      }
    } else if (decision.on === "members") {
      waitFor("the other members, before the first start", waitingMessage(identity));
    } else {
      waitFor(`${decision.founder} to restore or check the backups: see its log and settings`);
    }
    await sleep(retryDelayMs(round), undefined, { signal });
  }
}

/** A member that has had data must not found an empty cluster. */
function checkMayStartEmpty({ config }: FoundingOptions): void {
  const paths = memberPathsOf(config.dataDir, config.walDir);
  if (config.restoreFrom === null && hasHadData(paths))
    throw new StorageError(refusalMessage("data-deleted", paths));
}

/** Resolves to the replies of those who respond. */
export async function askForOrigins(
  { cluster, peers }: { readonly cluster: string; readonly peers: readonly NodeId[] },
  transport: HttpTransport,
  timeoutMs: number,
): Promise<ReadonlyMap<NodeId, OriginReply>> {
  const replies = new Map<NodeId, OriginReply>();
  const ask = async (peer: NodeId): Promise<void> => {
    const reply = await transport.calls.origin(peer, cluster, timeoutMs).catch(asCallError);
    if (!(reply instanceof PeerCallError)) replies.set(peer, reply);
    else if (reply.refusal !== null) replies.set(peer, { type: "foreign" });
  };
  await Promise.all(peers.map(ask));
  return replies;
}
