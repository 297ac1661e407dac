/**
 * Applies the tail of etcd's log to its database, as etcd does at its next start. The requests run
 * on Quorate's store, but with etcd's permission checks and without Quorate's read limits.
 *
 * etcd sorts a role's permissions with Go's unstable sort, and a grant replaces only the first one
 * with its start key. If the log's tail has reordered a role with more than six permissions and
 * then repeats a grant, the result cannot be known, and the swap is refused.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import type { EtcdDatabase } from "../files/database.ts";
import { inSlices } from "../files/files.ts";
import type { Steps } from "../files/key-scan.ts";
import type { PendingRequest } from "../files/log-summary.ts";
import { quoteName, UnsupportedError } from "../files/limit-violations.ts";
import { DecodedMessage } from "../files/protobuf.ts";
import { type AuthChange, changeUsers } from "../../core/kv/auth/change.ts";
import { authSnapshotRecords } from "../../core/kv/auth/codec.ts";
import { endLease } from "../../core/kv/commands/changes.ts";
import type { Operation, Txn } from "../../core/kv/commands/operation.ts";
import { validateTxn, DUPLICATE_KEY_MESSAGE } from "../../core/kv/commands/validate-txn.ts";
import { runTxn } from "../../core/kv/commands/txn.ts";
import { IdempotencyTable } from "../../core/kv/idempotency.ts";
import { NO_PREFIX_QUOTAS } from "../../core/kv/prefix-quotas.ts";
import { type KeyRange, type Query, queryForRange } from "../../core/kv/mvcc/query.ts";
import { rulesOf, type ReplicatedState } from "../../core/kv/state.ts";
import { FIXED_RULES } from "../../core/kv/rules.ts";
import { SnapshotReader } from "../../core/kv/snapshot/reader.ts";
import { encodeSnapshot, type StateFields } from "../../core/kv/snapshot/writer.ts";
import { must } from "../../lib/assert.ts";
import { TTL_MAX, TTL_MIN } from "../api/lease.ts";
import { AlarmType } from "../proto/etcd_pb.ts";
import { isAdmitted } from "./admission.ts";
import { decodeAuthInfo, decodeRequest, type LoggedRequest } from "./requests.ts";

export interface ReplayOptions {
  /** The initial state digest. */
  readonly digest: Buffer;
  /** Called with the number of bytes loaded so far. May throw. */
  readonly onProgress?: (bytes: number) => void;
}

const REQUESTS_PER_TURN = 100;
/** Go's sort keeps the order of equal elements only in a list of at most this length. */
const STABLE_SORT_LENGTH_MAX = 6;

/** Resolves to the chunks of a snapshot. Rejects with UnsupportedError or MalformedError. */
export async function replay(
  database: EtcdDatabase,
  requests: readonly PendingRequest[],
  { digest, onProgress }: ReplayOptions,
): Promise<Generator<Uint8Array>> {
  const chunks = database.chunks(digest);
  // With nothing to replay, the data streams from file to file without being loaded.
  if (requests.length === 0) return chunks;
  const machine = new Replayer(database, await inSlices(load(chunks), onProgress));
  for (const [at, { index, data }] of requests.entries()) {
    if (at % REQUESTS_PER_TURN === 0) await nextTurn();
    await machine.apply(data).catch((error: unknown) => {
      if (!(error instanceof UnsupportedError)) throw error;
      throw new UnsupportedError(
        `entry ${index} of its log is not in its database, and cannot be applied: ` +
          `${error.message}. Start etcd again on all members, write one key, and try again`,
      );
    });
  }
  return machine.finish();
}

interface Loaded {
  readonly state: ReplicatedState;
  readonly fields: StateFields;
}

function* load(chunks: Iterable<Uint8Array>): Steps<Loaded> {
  let loaded: Loaded | undefined;
  const reader = new SnapshotReader((state, fields) => void (loaded = { state, fields }));
  for (const chunk of chunks) {
    if (chunk.length > 0) reader.feed(chunk);
    yield chunk.length;
  }
  reader.commit();
  return must(loaded, "the snapshot reader returned no state");
}

class Replayer {
  readonly #state: ReplicatedState;
  readonly #fields: StateFields;
  readonly #hasStorageVersion: boolean;
  /** The members that have raised NOSPACE. */
  readonly #noSpaceMembers = new Set<string>();
  /** The roles in which etcd may have reordered permissions that have the same start key. */
  readonly #reorderedRoles = new Set<string>();

  constructor({ bolt }: EtcdDatabase, { state, fields }: Loaded) {
    this.#state = state;
    this.#fields = fields;
    this.#hasStorageVersion = bolt.get("meta", "storageVersion") !== null;
    for (const { key } of bolt.records("alarm")) {
      const alarm = new DecodedMessage(key);
      if (alarm.number(2) === +AlarmType.NOSPACE) this.#noSpaceMembers.add(`${alarm.uint64(1)}`);
    }
  }

  async apply(entry: Uint8Array): Promise<void> {
    const request = await decodeRequest(entry);
    const [state, hasNoSpace] = [this.#state, this.#noSpaceMembers.size > 0];
    const given = { state, hasNoSpace, hasStorageVersion: this.#hasStorageVersion };
    if (request === null || !isAdmitted(request, { ...given, author: decodeAuthInfo(entry) }))
      return;
    this.#run(request);
    state.leases.detachPending();
  }

  finish(): Generator<Uint8Array> {
    const { keyspace, leases, users, quota, format, clusterIds, alarms } = this.#state;
    return encodeSnapshot(keyspace.freeze(), {
      ...this.#fields,
      nextLease: leases.nextId,
      leases: leases.freeze(),
      responses: new IdempotencyTable().freeze(),
      users: authSnapshotRecords(users),
      quota,
      format,
      clusterIds,
      alarms,
      times: null,
      prefixQuotas: this.#state.prefixQuotas.all,
    });
  }

  /** Applies one logged request. A request that would fail in etcd changes nothing. */
  #run(request: LoggedRequest): void {
    const { keyspace, leases } = this.#state;
    const { time } = this.#fields;
    const revision = keyspace.revision + 1;
    switch (request.type) {
      case "txn":
        return this.#runTxn(request);
      case "compact":
        if (request.revision > keyspace.compactRevision && request.revision < revision) {
          keyspace.compact(request.revision);
        }
        return;
      case "grant": {
        const { id, ttlSeconds } = request;
        if (id === 0 || leases.has(id) || ttlSeconds > TTL_MAX) return;
        leases.grant({ id, ttlMs: 1_000 * Math.max(TTL_MIN, ttlSeconds), isTtlLease: false }, time);
        return;
      }
      case "revoke":
        if (leases.has(request.id)) endLease(this.#state, request.id, { revision, expired: false });
        return;
      case "checkpoint":
        // A checkpoint may record a renewal, and a lease must never expire early.
        for (const id of request.ids) if (leases.has(id)) leases.renew(leases.of(id), time);
        return;
      case "alarm":
        return this.#changeAlarm(request);
      case "auth":
        return this.#changeUsers(request.change);
    }
  }

  #runTxn(logged: Txn): void {
    const state = this.#state;
    const txn = withoutResults(logged);
    if (validateTxn(txn) === DUPLICATE_KEY_MESSAGE)
      throw new UnsupportedError("it writes a key twice");
    const rules = { ...rulesOf(state), txnReadBytesMax: Infinity, txnKeysMax: Infinity };
    const point = { revision: state.keyspace.revision + 1, time: this.#fields.time };
    // Prefix quotas do not apply, because etcd has none and has already accepted the write.
    runTxn(state, txn, { rules, quotas: NO_PREFIX_QUOTAS, ...point });
  }

  #changeAlarm({ alarm, isOn, member }: Extract<LoggedRequest, { type: "alarm" }>): void {
    if (alarm === +AlarmType.CORRUPT && isOn) throw new UnsupportedError("it raises CORRUPT");
    if (alarm === +AlarmType.NOSPACE) this.#noSpaceMembers[isOn ? "add" : "delete"](member);
  }

  #changeUsers(change: AuthChange): void {
    const { users } = this.#state;
    const name = "user" in change ? change.user : "role" in change ? change.role : null;
    if (name === "") return;
    if (change.type === "etcdGrant") this.#checkGrant(change.role, change.permission);
    const { revision } = users;
    const refusal =
      (name?.length ?? 0) > FIXED_RULES.userBytesMax
        ? "TOO_MANY_USERS"
        : changeUsers(users, change, { time: this.#fields.time, sessionsMax: null });
    if (refusal === "TOO_MANY_USERS") throw new UnsupportedError("it exceeds a limit on users");
    // In etcd, enabling authentication is the only change that keeps the auth revision.
    if (change.type === "enable") users.revision = revision;
  }

  /** Refuses a grant whose effect depends on an order of permissions that only etcd knows. */
  #checkGrant(role: string, { key, end }: KeyRange): void {
    const { permissions = [] } = this.#state.users.roles.get(role) ?? {};
    const rivals = permissions.filter((each) => each.key === key);
    const isRepeated = rivals.length > 1 && rivals.some((each) => each.end === end);
    if (isRepeated && this.#reorderedRoles.has(role))
      throw new UnsupportedError(`it repeats a grant to the role ${quoteName(role)}`);
    if (permissions.length >= STABLE_SORT_LENGTH_MAX) this.#reorderedRoles.add(role);
  }
}

/**
 * Drops the results, which no client receives. A read's revision is kept, as it can fail the
 * transaction.
 */
function withoutResults({ compares, success, failure }: Txn): Txn {
  return { compares, success: success.map(withoutResult), failure: failure.map(withoutResult) };
}

function withoutResult(operation: Operation): Operation {
  switch (operation.type) {
    case "txn":
      return { type: "txn", ...withoutResults(operation) };
    case "get": {
      const { key, revision } = operation;
      const query: Query = {
        ...queryForRange({ key }),
        ...(revision !== undefined && { revision }),
      };
      return { type: "get", ...query };
    }
    case "put": {
      const { key, value } = operation;
      if (key.length > FIXED_RULES.keyBytesMax || value.length > FIXED_RULES.valueBytesMax) {
        throw new UnsupportedError(`the key ${quoteName(key)} or its value is too large`);
      }
      return { ...operation, returnPrevious: false };
    }
    case "delete":
      return { ...operation, returnPrevious: false };
    case "increment":
      return operation;
  }
}
