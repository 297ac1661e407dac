/**
 * etcd's Maintenance service.
 *
 * Unlike in etcd, only the hash of the latest compaction is kept, and a snapshot contains neither
 * the storage version nor alarms.
 */
import { etcdSnapshot, passwordWarning } from "../files/snapshot-writer.ts";
import { alarmTexts, serveAlarm } from "./alarms.ts";
import { type Backend, ETCD_VERSION } from "./backend.ts";
import type { Exchange, Handlers } from "./exchange.ts";
import { readCallOf } from "./kv.ts";
import { clampToSafeInteger, encodeMessage } from "./messages.ts";
import {
  DowngradeRequest_DowngradeAction as DowngradeAction,
  type Maintenance,
  type SnapshotRequestSchema,
  SnapshotResponseSchema,
} from "../proto/etcd_pb.ts";
import { etcdError } from "./errors.ts";

/** The compaction revision that etcd reports before the first compaction. */
const NOT_COMPACTED = -1n;
/** The storage version that this etcd version reports. */
const STORAGE_VERSION = ETCD_VERSION.replace(/\d+$/, "0");

export function maintenanceHandlers(backend: Backend): Handlers<typeof Maintenance> {
  return {
    async alarm(request, { call }) {
      const alarms = await serveAlarm(backend, request, call);
      return { header: backend.header(), alarms };
    },

    status: async () => statusOf(backend),

    /** A no-op, because the memory of compacted revisions is freed automatically. */
    async defragment(_request, { call }) {
      await backend.service.authorizeOperator(call);
      return {};
    },

    async hash(_request, { call }) {
      const { found } = await backend.service.reads.hash(null, readCallOf(call, true));
      return { header: backend.header(), hash: hash32(found) };
    },

    async hashKV({ revision }, { call }) {
      const at = revision <= 0n ? null : clampToSafeInteger(revision);
      const { reads } = backend.service;
      const { found, revision: hashed } = await reads.hash(at, readCallOf(call, true));
      const { compactRevision, compactedBefore } = backend.service.storeStatus();
      // At the compaction revision, etcd returns the hash that it computed before that compaction.
      const compacted = at === compactRevision ? compactedBefore : compactRevision;
      return {
        header: backend.header(),
        hash: hash32(found),
        compactRevision: compacted === 0 ? NOT_COMPACTED : BigInt(compacted),
        hashRevision: BigInt(hashed),
      };
    },

    snapshot: (exchange) => exchange.receive(() => sendSnapshot(backend, exchange)),

    async moveLeader({ targetID }, { call }) {
      const { service } = backend;
      service.permissions.requireOperator(call);
      if (service.leadership.leader !== backend.name) throw etcdError("notLeader");
      const target = backend.memberWith(targetID)?.id;
      if (target === undefined || !service.raftStatus().configuration.voters.includes(target)) {
        throw etcdError("badTransferee");
      }
      if (target !== backend.name) await service.members.transfer(target, call);
      return {}; // etcd sends no header here.
    },

    async downgrade({ action }, { call }) {
      await backend.service.authorizeOperator(call);
      throw etcdError(action === DowngradeAction.CANCEL ? "noDowngrade" : "badDowngradeVersion");
    },
  };
}

function statusOf(backend: Backend) {
  const { service } = backend;
  const { term, committed, applied, leader } = service.raftStatus();
  const { usedBytes, quota } = service.storeStatus();
  return {
    header: backend.header(),
    version: ETCD_VERSION,
    storageVersion: STORAGE_VERSION,
    // Never 0, because etcdctl divides by this value.
    dbSize: BigInt(Math.max(1, usedBytes)),
    // Equal to dbSize, so that tools see no reason to defragment.
    dbSizeInUse: BigInt(Math.max(1, usedBytes)),
    dbSizeQuota: BigInt(quota.bytes),
    leader: backend.idOf(leader),
    raftIndex: BigInt(committed),
    raftAppliedIndex: BigInt(applied),
    raftTerm: BigInt(term),
    errors: [...(leader === null ? [etcdError("noLeader").message] : []), ...alarmTexts(backend)],
    isLearner: backend.isLearner,
    downgradeInfo: {},
  };
}

/** Truncates the hash to 32 bits, the size of etcd's hashes. */
function hash32(hash: string): number {
  return Number.parseInt(hash.slice(0, 8), 16);
}

/** Sends a snapshot that both etcd and `quorate restore` can restore, the latter without loss. */
async function sendSnapshot(
  backend: Backend,
  exchange: Exchange<typeof SnapshotRequestSchema>,
): Promise<void> {
  let remaining = 0;
  const backup = await backend.service.backups.begin(readCallOf(exchange.call, true), (state) => {
    const warning = passwordWarning(state.fields);
    if (warning !== null) backend.warn(warning);
    return etcdSnapshot(state, (bytes) => (remaining = bytes));
  });
  for await (const blob of backup.pieces()) {
    // As in etcd, the checksum is not counted. It follows the first message that says 0.
    remaining = Math.max(0, remaining - blob.length);
    const fields = { remainingBytes: BigInt(remaining), blob, version: STORAGE_VERSION };
    const response = encodeMessage(SnapshotResponseSchema, fields);
    if (!exchange.send(response)) await exchange.scope.response.drained();
  }
  backup.release();
  exchange.end(null);
}
