/**
 * Lets a member of `quorate etcd` join again after a start script has removed it from the cluster
 * and added its peer URL again. Scripts do that if they find no database of etcd.
 *
 * The old data is set aside only after one peer has confirmed two facts. It has rejected the old
 * identity as removed from this very cluster. It has also admitted a new incarnation as a member
 * that had never started. In every other case, the node starts on its old data.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { ApplyError } from "../../../core/driver/apply-error.ts";
import { type NodeIdentity, readIdentity, writeIdentity } from "../../../core/driver/identity.ts";
import { memberOf } from "../../../core/raft/membership.ts";
import { isRecovering } from "../../../core/raft/recovering.ts";
import type { NodeId } from "../../../core/raft/types.ts";
import type { Disk, ReadableDisk } from "../../../core/storage/disk.ts";
import { describeFsError } from "../../../core/storage/files.nodejs.ts";
import { DamageError, StorageError } from "../../../core/storage/storage-error.ts";
import { OperatorError } from "../../../lib/operator-error.ts";
import type { HttpTransport } from "../../../net/peer/sending/http-transport.ts";
import { asCallError, PeerCallError } from "../../../net/peer/sending/peer-link.ts";
import type { Identity } from "../../../net/peer/wire/identity.ts";
import { readStoppedStore } from "../../offline/stopped-members.ts";
import { collectGarbage } from "../../process/garbage-collection.ts";
import { createBootstrapTransport } from "../bootstrap-transport.ts";
import { durableFiles } from "../directory/durable-files.ts";
import { type MemberPaths, memberPathsOf } from "../directory/member-directory.ts";
import { replaceBySuccessor } from "../directory/removed-data.ts";
import { incarnationOf } from "../join.ts";
import { JoinErrorLog } from "../join-errors.ts";
import { identityMatchesSettings } from "../load-identity.ts";
import { waitUntilDurable, withLockedDisk } from "../offline-disk.ts";
import {
  otherMembersOf,
  type PeerJoinOptions,
  RETRY_INTERVAL_MS,
  tryToJoin,
  withJoiningPort,
} from "../peer-join.ts";

export interface RejoinOptions extends PeerJoinOptions {
  readonly onWaiting: (what: string) => void;
}

type OldMember = Pick<Identity, "cluster" | "drawnId" | "id" | "incarnation" | "since" | "epoch">;

/** `unconfirmed`: the peers are down, or belong to another cluster. */
type Failure = "refused" | "unconfirmed";

/**
 * Replaces the node's files by a new identity, if the member was removed and added again. A removed
 * member waits for a leader without a time limit. Rejects with StorageError if the directory is in
 * use, and with AbortError when the signal fires.
 */
export async function rejoinIfAddedAgain(options: RejoinOptions): Promise<void> {
  const { config, log } = options;
  const paths = memberPathsOf(config.dataDir, config.walDir);
  await withLockedDisk(paths.quorate, async (disk) => {
    const old = await findRemovedMember(disk, options);
    if (old === null) return;
    log.info("this member was removed from the cluster: checking whether it was added again");
    options.onWaiting("a leader, as this member was removed and may have been added again");
    const outcome = await prepareSuccessor(old, paths, options);
    try {
      if (outcome === "refused") durableFiles.remove(paths.rejoining);
      if (outcome !== "admitted") return;
      const copy = replaceBySuccessor(paths, old, durableFiles);
      log.warn(`this member was removed and added again, so it joins. Its old data is in ${copy}`);
    } catch (cause) {
      if (!(cause instanceof Error && "syscall" in cause)) throw cause;
      throw new StorageError(`cannot use ${paths.member}: ${describeFsError(cause)}`, { cause });
    }
  });
}

/** Resolves to null unless a peer rejects the member as removed. */
async function findRemovedMember(disk: Disk, options: RejoinOptions): Promise<OldMember | null> {
  const identity = usableIdentityIn(disk);
  if (identity === null || !identityMatchesSettings(identity, options.config)) return null;
  const { cluster, id, incarnation, since, bootstrap } = identity;
  const old = { cluster, id, incarnation, since, epoch: memberOf(bootstrap, id)?.epoch ?? 0 };
  if (!(await isUnknownToAPeer(old, options))) return null;
  if ((await peersThatRemoved(old, options)).length === 0) return null;
  // A cluster that was created again with the same settings differs only in its drawn id.
  try {
    const { clusterIds } = readStoppedStore(disk);
    return { ...old, drawnId: clusterIds?.founding === cluster ? clusterIds.drawn : null };
  } catch (error) {
    // The start reports the damage, with advice.
    if (error instanceof StorageError || error instanceof ApplyError) return null;
    throw error;
  } finally {
    collectGarbage();
  }
}

/** Returns null if the identity is missing or damaged, or if it is that of an unused founder. */
function usableIdentityIn(disk: ReadableDisk): NodeIdentity | null {
  try {
    const identity = readIdentity(disk);
    return identity?.joined === false && identity.since === 0 ? null : identity;
  } catch (error) {
    if (error instanceof DamageError) return null;
    throw error;
  }
}

/**
 * Peers forget a removed member. This call leaves no trace on them, whereas a hello would count as
 * another process of the member. An ordinary restart therefore makes only this call.
 */
async function isUnknownToAPeer(old: OldMember, options: RejoinOptions): Promise<boolean> {
  const claim = { id: old.id, incarnation: old.incarnation };
  const replies = await askPeers(old, options, (transport, peer) =>
    transport.calls.vouch(peer, claim, transport.callTimeoutMs),
  );
  return replies.some(({ reply }) => reply === false);
}

async function peersThatRemoved(old: OldMember, options: RejoinOptions): Promise<NodeId[]> {
  const replies = await askPeers(old, options, (transport, peer) =>
    transport.calls.hello(peer, null, transport.callTimeoutMs),
  );
  return replies
    .filter(({ reply }) => reply instanceof PeerCallError && reply.refusal === "REMOVED")
    .map(({ peer }) => peer);
}

/** Calls all other members of --initial-cluster, as the old member. */
async function askPeers<Reply>(
  old: OldMember,
  options: RejoinOptions,
  call: (transport: HttpTransport, peer: NodeId) => Promise<Reply>,
) {
  const peers = otherMembersOf(options.config);
  const transport = createBootstrapTransport(old, options);
  transport.setPeers(peers);
  const ask = async (peer: NodeId) => {
    return { peer, reply: await call(transport, peer).catch(asCallError) };
  };
  try {
    return await Promise.all([...peers.keys()].map(ask));
  } finally {
    await transport.close();
  }
}

/**
 * If the cluster admits a successor, its identity is durable afterwards. Its incarnation is saved
 * first, so that the cluster recognizes it after a crash or a lost response.
 */
function prepareSuccessor(
  old: OldMember,
  paths: MemberPaths,
  options: RejoinOptions,
): Promise<"admitted" | Failure> {
  return withLockedDisk(paths.rejoining, async (disk) => {
    const identity = await joinAsSuccessor(old, await incarnationOf(disk), options);
    if (typeof identity === "string") return identity;
    // A node must recover if the new member has already run with another directory.
    if (identity.cluster !== old.cluster || isRecovering(identity)) return "refused";
    await waitUntilDurable((done) => writeIdentity(disk, identity, done));
    return "admitted";
  });
}

/** `refused` means that the cluster has no member at this peer URL. */
function joinAsSuccessor(
  old: OldMember,
  incarnation: string,
  options: RejoinOptions,
): Promise<NodeIdentity | Failure> {
  const { config, log, signal } = options;
  return withJoiningPort({ incarnation }, options, async (transport) => {
    const joining = { ...options, transport, incarnation, errors: new JoinErrorLog(log) };
    transport.setPeers(otherMembersOf(config));
    try {
      for (;;) {
        const peers = await peersThatRemoved(old, options);
        if (peers.length === 0) return "unconfirmed";
        for (const peer of peers) {
          const identity = await tryToJoin(peer, joining);
          if (identity !== null) return identity;
        }
        await sleep(RETRY_INTERVAL_MS, undefined, { signal });
      }
    } catch (error) {
      if (error instanceof OperatorError) return "refused";
      throw error;
    }
  });
}
