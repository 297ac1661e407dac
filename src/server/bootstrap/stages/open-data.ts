/** The startup stages that lock the data directory and establish the identity of the node. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { type DataDirectory, prepareDataDirectory } from "../directory/data-directory.ts";
import { memberPathsOf } from "../directory/member-directory.ts";
import { deleteOlderCopies } from "../directory/removed-data.ts";
import { shouldJoin } from "../join.ts";
import { rejoinIfAddedAgain } from "./rejoin.ts";
import { convertEtcdData } from "../swap/conversion.ts";
import { reportIfSwapWaits } from "../swap/emptied-member.ts";
import { SWAP_FILE } from "../swap/status.ts";
import { checkFirstStart, waitingMessage } from "../first-start.ts";
import { settleFounding } from "../founding.ts";
import { loadOrCreateIdentity, newFounderIdentity } from "../load-identity.ts";
import { forceNewCluster } from "../../offline/force-new-cluster.ts";
import { LocalIdentity } from "../local-identity.ts";
import { joinViaPeerPort, type PeerJoinOptions } from "../peer-join.ts";
import { markJoined } from "../../../core/driver/identity.ts";
import { isRecovering } from "../../../core/raft/recovering.ts";
import { recoveringIdentity } from "../../../core/driver/repair.ts";
import { failStop } from "../../process/lifetime.ts";
import { announceWaiting } from "../../process/ready.ts";
import type { NodeId } from "../../../core/raft/types.ts";
import type { Gate } from "../../../service/gate.ts";
import { type NodeDisk, openNodeDisk } from "../../../core/storage/disk.nodejs.ts";
import { describeFsError } from "../../../core/storage/files.nodejs.ts";
import { StorageError } from "../../../core/storage/storage-error.ts";
import type { Context } from "../../context.ts";
import { RECOVERING_MESSAGE, unrecoverableError } from "../../damage.ts";
import type { NodeComponents } from "../../components.ts";
import { livenessWindowMs } from "../../peer-port.ts";
import { sendHello } from "../../peer-transport.ts";
import { discardUnfinishedRestore, startFromBackups, usesBackups } from "./restore-at-start.ts";
import { warnOfFullDisk } from "../../monitoring/space-monitor.ts";

interface StageInput extends Pick<PeerJoinOptions, "releasePeerPort"> {
  readonly directory: DataDirectory;
  readonly gate: Gate;
}

/** Creates or migrates the data directory. Rejects as `prepareDataDirectory` does. */
export function prepareDirectory(context: Context): Promise<DataDirectory> {
  const { config } = context;
  if (shouldJoin(config) || config.forcesNewCluster) return prepareDataDirectory(context);
  return prepareDataDirectory({ ...context, newFounder: () => newFounderIdentity(config) });
}

/**
 * Converts etcd's data, which waits for the other members. Then applies `--force-new-cluster`, or
 * lets a member that was removed and added again join.
 */
export async function prepareData(
  { directory, gate, releasePeerPort }: StageInput,
  context: Context,
): Promise<void> {
  const { config, log } = context;
  const onWaiting = (what: string, advice: string | null): void => {
    // Anyone can read this status, so it omits the peer URLs.
    const status = `waiting for ${what.replaceAll(/ \(\S+\)/g, "")}`;
    gate.swapStatus = advice === null ? status : `${status}. ${advice}`;
    announceWaiting(what, log);
  };
  if (directory.action === "convert") {
    await convertEtcdData({ ...context, releasePeerPort, onWaiting });
    gate.swapStatus = null;
  } else if (config.convertsEtcdData && !existsSync(join(directory.path, SWAP_FILE))) {
    const isStarting = () => gate.service === null && !context.signal.aborted;
    // Rejects only on a bug, and the unhandled rejection then exits the process.
    void reportIfSwapWaits({ ...context, isStarting, onWaiting });
  }
  if (config.forcesNewCluster) await forceNewCluster(config, log);
  else if (config.convertsEtcdData && shouldJoin(config) && directory.action !== "join") {
    const waitFor = (what: string): void => void (gate.waitsFor = what);
    await rejoinIfAddedAgain({ ...context, releasePeerPort, onWaiting: waitFor });
    gate.waitsFor = null;
  }
}

/** Limits the data of removed members, once the node has caught up and no longer needs it. */
export async function deleteOlderData(cluster: string, { config, log }: Context): Promise<void> {
  if (!config.convertsEtcdData) return;
  const paths = memberPathsOf(config.dataDir);
  try {
    await deleteOlderCopies(paths, cluster);
  } catch (error) {
    if (!(error instanceof Error && "syscall" in error)) throw error;
    log.warn(`cannot delete the older copies in ${paths.removed}: ${describeFsError(error)}`);
  }
}

/** Locks the data directory. Rejects with StorageError if another process has it. */
export function openDisk(
  { path }: DataDirectory,
  { config, log, monitoring, turns }: Context,
): Promise<NodeDisk> {
  return openNodeDisk({
    path,
    fail: (_error, what) => failStop(log, new StorageError(what)),
    onSync: (ms) => {
      turns.begin("the work after a disk write");
      monitoring.onSync(ms);
    },
    bytesMax: config.diskQuotaBytes,
    onFull: warnOfFullDisk(log),
    onNotPrivate: (what) => log.warn(what),
  });
}

interface IdentityInput extends StageInput {
  readonly disk: NodeDisk;
}

/**
 * Reads the identity, creates one, or joins a cluster to get one. Waiting for other nodes has no
 * time limit. For `isConfirmed`, see `Founding`.
 */
export async function resolveIdentity(
  { directory, disk, gate, releasePeerPort }: IdentityInput,
  context: Context,
): Promise<{ readonly self: LocalIdentity; readonly isConfirmed: boolean }> {
  const { config, log, signal, security } = context;
  if (directory.action === "join") gate.waitsFor = "a member to accept this node";
  const stored = await loadOrCreateIdentity(disk, config, {
    log,
    signal,
    electionMs: config.electionMs,
    dispatcher: security.dispatcher,
    token: config.joinToken,
    joinViaPeerPort: (incarnation) => joinViaPeerPort(incarnation, { ...context, releasePeerPort }),
  });
  const options = { ...context, disk, path: directory.path, gate, releasePeerPort };
  if (!stored.joined) discardUnfinishedRestore(options);
  const { identity, isConfirmed = false } = await settleFounding(stored, {
    ...options,
    onWaiting: (what) => void (gate.waitsFor = what),
    usesBackups: usesBackups(config),
    startFromBackups: (mayRestore) => startFromBackups(stored, { ...options, mayRestore }),
  });
  gate.waitsFor = null;
  return { self: new LocalIdentity(identity, config.peerUrl), isConfirmed };
}

/**
 * Completes the first start with a new data directory. A founder asks the other members whether it
 * has run before, which would mean that it lost its data. A joined node skips this check, because
 * the cluster added it with its current incarnation.
 */
export async function confirmFirstStart(
  parts: NodeComponents,
  isConfirmed: boolean,
  context: Context,
): Promise<void> {
  const { disk, self, opened } = parts;
  const { config, log } = context;
  const hasJoined = (self.since ?? 0) > 0;
  const verdict = hasJoined || isConfirmed ? "new" : await checkWithFounders(parts, context);
  let { identity } = self;
  if (verdict === "lost" && !isRecovering(self)) {
    log.error("the data directory is empty, but this node has run before: its data is lost");
    log.warn(RECOVERING_MESSAGE);
    identity = recoveringIdentity(identity, self.incarnation);
    opened.raft.startRecovering(self.incarnation);
  }
  const joined = { ...identity, joined: true };
  const problem = unrecoverableError({ ...parts, self: joined }, config);
  if (problem !== null) throw problem;
  await new Promise<void>((resolve) => markJoined(disk, identity, resolve));
  self.setIdentity(joined);
}

function checkWithFounders(
  { self, transport }: NodeComponents,
  { config, log, signal }: Context,
): Promise<"new" | "lost"> {
  const check = {
    identity: self.identity,
    voters: self.bootstrap.voters,
    hello: (peer: NodeId) => sendHello(transport, peer),
    onWaiting: () => log.info(waitingMessage(self)),
    inUseMs: livenessWindowMs(config),
  };
  return checkFirstStart(check, signal);
}
