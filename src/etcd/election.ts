/** The service Election of etcd. */
import { keyOf } from "../kv/key.ts";
import type { Operation } from "../kv/operation.ts";
import { prefixRange } from "../kv/query.ts";
import type { KeyValue } from "../kv/version.ts";
import { must } from "../lib/assert.ts";
import type { Call } from "../request/call.ts";
import { removalOf } from "../service/lock-queues.ts";
import { EVENT_KINDS } from "../watch/selection.ts";
import type { Backend } from "./backend.ts";
import type { Exchange, Handlers } from "../grpc/exchange.ts";
import { bytesOfKey, countOf, encoded, int64Of, keyValueOf } from "./messages.ts";
import {
  type Election,
  type LeaderKey,
  type LeaderRequestSchema,
  LeaderResponseSchema,
} from "./proto/election_pb.ts";
import { enter, oldestFirst, prefixOf, waitForTurn, watchChanges } from "./queue.ts";
import { Code, RpcError } from "../grpc/status.ts";

const noLeader = () => new RpcError(Code.unknown, "election: no leader");
const noLeaderKey = () => new RpcError(Code.unknown, '"leader" field must be provided');
const notLeader = () => new RpcError(Code.unknown, "election: not leader");

export function electionHandlers(backend: Backend): Handlers<typeof Election> {
  /** Returns false if the key is gone, or was created anew, as that is another campaign. */
  const whileLeading = async ({ key, rev }: Leader, operation: Operation, call: Call) => {
    const created = { key: keyOf(key), target: "createRevision" } as const;
    const compares = [
      { ...created, relation: "!=", number: 0 },
      { ...created, relation: "=", number: countOf(rev) },
    ] as const;
    const txn = { type: "txn", compares, success: [operation], failure: [] } as const;
    const done = await backend.service.write(txn, call);
    return must(done.txn, "a transaction has a result").succeeded;
  };
  return {
    /** A client that campaigns again with the same lease keeps its place, with the new value. */
    async campaign({ name, lease, value }, context) {
      const place = await enter(backend, { name, lease, value }, context.call);
      const rev = BigInt(place.createRevision);
      const leader = { name, key: bytesOfKey(place.key), rev, lease: int64Of(place.lease) };
      if (Buffer.compare(place.value, value) !== 0) {
        const hasChanged = await whileLeading(leader, putOf(leader, value), context.call);
        if (!hasChanged) throw notLeader();
      }
      await waitForTurn(backend, place, context);
      return { header: backend.header(), leader };
    },

    async proclaim({ leader, value }, { call }) {
      if (leader === undefined) throw noLeaderKey();
      if (!(await whileLeading(leader, putOf(leader, value), call))) throw notLeader();
      return { header: backend.header() };
    },

    async leader({ name }, { call }) {
      const [kv] = (await oldestFirst(backend, name, call)).keys;
      if (kv === undefined) throw noLeader();
      return { header: backend.header(), kv: keyValueOf(kv) };
    },

    observe: (exchange) => {
      exchange.receive(({ name }) => new Observer(backend, exchange, name).begin());
    },

    /** Succeeds also if the client leads no more, as in etcd. */
    async resign({ leader }, { call }) {
      if (leader === undefined) throw noLeaderKey();
      await whileLeading(leader, removalOf(keyOf(leader.key)), call);
      return { header: backend.header() };
    },
  };
}

type Leader = Pick<LeaderKey, "key" | "rev">;

function putOf({ key }: Leader, value: Uint8Array): Operation {
  const lease = { kind: "keep" } as const;
  return { type: "put", key: keyOf(key), value, lease, returnPrevious: false };
}

/** Tells a client who leads, and each time that this changes, or the value of the leader does. */
class Observer {
  readonly #backend: Backend;
  readonly #exchange: Exchange<typeof LeaderRequestSchema>;
  readonly #name: Uint8Array;
  #last: KeyValue | null = null;
  #isLooking = false;
  #isOutdated = false;

  constructor(backend: Backend, exchange: Exchange<typeof LeaderRequestSchema>, name: Uint8Array) {
    this.#backend = backend;
    this.#exchange = exchange;
    this.#name = name;
  }

  begin(): void {
    const range = prefixRange(prefixOf(this.#name));
    watchChanges(this.#backend, this.#exchange, {
      selection: { ...range, kinds: new Set(EVENT_KINDS), withPrevious: false },
      since: this.#backend.service.revision,
      onChange: () => this.#look(),
      onEnd: (error) => this.#exchange.end(error),
    });
    this.#look();
  }

  #look(): void {
    this.#isOutdated = true;
    if (this.#isLooking) return;
    this.#isLooking = true;
    this.#tell().catch((error: unknown) => this.#exchange.fail(error));
  }

  async #tell(): Promise<void> {
    while (this.#isOutdated) {
      this.#isOutdated = false;
      const { keys } = await oldestFirst(this.#backend, this.#name, this.#exchange.call);
      const [leader] = keys;
      if (leader === undefined || leader.modRevision === this.#last?.modRevision) continue;
      this.#last = leader;
      const response = { header: this.#backend.header(), kv: keyValueOf(leader) };
      const takesMore = this.#exchange.send(encoded(LeaderResponseSchema, response));
      // A slow client gets the latest value afterwards, as all of them would fill the memory.
      if (!takesMore) await this.#exchange.unread.drained();
    }
    this.#isLooking = false;
  }
}
