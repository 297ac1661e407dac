/** etcd's Election service. */
import { keyFromBytes } from "../../core/kv/mvcc/key.ts";
import type { Operation } from "../../core/kv/commands/operation.ts";
import { must } from "../../lib/assert.ts";
import type { Call } from "../../net/request/call.ts";
import { deleteLockKey } from "../../service/locks/layout.ts";
import { EVENT_KINDS } from "../../core/watch/selection.ts";
import type { Backend } from "./backend.ts";
import type { Exchange, Handlers } from "./exchange.ts";
import { bytesOfKey, clampToSafeInteger, toEtcdLeaseId } from "./messages.ts";
import { type Election, type LeaderKey, type LeaderRequestSchema } from "../proto/election_pb.ts";
import {
  firstKeyAfterOutage,
  firstKeyInQueue,
  waitUntilFirstInQueue,
  watchQueue,
} from "./lock-queue.ts";
import { joinQueue, putAgain } from "./queue-entry.ts";
import { Code, RpcError } from "../../net/grpc/status.ts";
import { entryElement, listResponse } from "./encoding.ts";

const noLeader = () => new RpcError(Code.unknown, "election: no leader");
const noLeaderKey = () => new RpcError(Code.unknown, '"leader" field must be provided');
const notLeader = () => new RpcError(Code.unknown, "election: not leader");

export function electionHandlers(backend: Backend): Handlers<typeof Election> {
  /** Runs the operation only if the leader key exists with its original create revision. */
  const runIfLeader = async ({ key, rev }: Leader, operation: Operation, call: Call) => {
    const created = { key: keyFromBytes(key), target: "createRevision" } as const;
    const compares = [
      { ...created, relation: "!=", number: 0 },
      { ...created, relation: "=", number: clampToSafeInteger(rev) },
    ] as const;
    const txn = { type: "txn", compares, success: [operation], failure: [] } as const;
    const done = await backend.service.write(txn, call);
    return must(done.txn, "the transaction has no result").succeeded;
  };
  return {
    /** A client that campaigns again with the same lease keeps its place, with the new value. */
    async campaign({ name, lease, value }, context) {
      const place = await joinQueue(backend, { name, lease, value }, context.call);
      const rev = BigInt(place.createRevision);
      const leader = { name, key: bytesOfKey(place.key), rev, lease: toEtcdLeaseId(place.lease) };
      await waitUntilFirstInQueue(backend, place, context);
      return { header: backend.header(), leader };
    },

    async proclaim({ leader, value }, { call }) {
      if (leader === undefined) throw noLeaderKey();
      const put = putAgain(keyFromBytes(leader.key), value);
      if (!(await runIfLeader(leader, put, call))) throw notLeader();
      return { header: backend.header() };
    },

    async leader({ name }, { call }) {
      const leader = await firstKeyInQueue(backend, name, call);
      if (leader === null) throw noLeader();
      return listResponse(backend.header(), [leader], entryElement);
    },

    observe: (exchange) => {
      exchange.receive(({ name }) => observe(backend, exchange, name));
    },

    /** As in etcd, succeeds even if the client is no longer the leader. */
    async resign({ leader }, { call }) {
      if (leader === undefined) throw noLeaderKey();
      await runIfLeader(leader, deleteLockKey(keyFromBytes(leader.key)), call);
      return { header: backend.header() };
    },
  };
}

type Leader = Pick<LeaderKey, "key" | "rev">;

/** Sends the current leader, and then each change of the leader or its value. */
async function observe(
  backend: Backend,
  exchange: Exchange<typeof LeaderRequestSchema>,
  name: Uint8Array,
): Promise<void> {
  let changed = Promise.withResolvers<void>();
  watchQueue(backend, exchange, {
    name,
    kinds: EVENT_KINDS,
    onChange: () => changed.resolve(),
    onEnd: (error) => exchange.end(error),
  });
  exchange.onClose(() => changed.resolve());
  // As in etcd, only the start needs a quorum.
  let leader = await firstKeyInQueue(backend, name, exchange.call);
  for (let sentRevision = 0; ; ) {
    if (leader !== null && leader.modRevision !== sentRevision) {
      sentRevision = leader.modRevision;
      // A slow client skips to the latest value, because queuing every value could exhaust memory.
      await exchange.sendInSlices(listResponse(backend.header(), [leader], entryElement));
      exchange.scope.release();
    }
    await changed.promise;
    if (exchange.isOver) return;
    changed = Promise.withResolvers();
    leader = await firstKeyAfterOutage(backend, name, exchange);
  }
}
