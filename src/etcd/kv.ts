/** The service KV: keys, transactions and compaction. */
import type { RangeResult } from "../kv/answer.ts";
import { FIRST_KEY, keyAfter } from "../kv/key.ts";
import type { Query } from "../kv/query.ts";
import { isReadOnly } from "../kv/txn.ts";
import type { Done } from "../kv/result.ts";
import type { Call, ReadCall } from "../request/call.ts";
import { must } from "../lib/assert.ts";
import type { Backend } from "./backend.ts";
import type { Exchange, Handlers } from "../grpc/exchange.ts";
import { countOf, deleteOf, encoded, keyValueOf, putOf, queryOf } from "./messages.ts";
import {
  type KV,
  type RangeRequest,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
  type RangeRequestSchema,
  RangeStreamResponseSchema,
} from "./proto/etcd_pb.ts";
import { Code, failure, RpcError } from "../grpc/status.ts";
import { responsesOf, Revisions, txnOf } from "./txn.ts";

/** Keys and values of one answer. etcd has no limit of its own: 2 GiB is that of gRPC. */
const RANGE_BYTES_MAX = 256 * 1024 * 1024;
/** Keys and values of one message of a stream. */
const CHUNK_BYTES = 256 * 1024;

/** etcd reads from the leader's state, or from this node's own. */
export function readCallOf(call: Call, isSerializable: boolean): ReadCall {
  const consistency = isSerializable ? "stale" : "linearizable";
  return { ...call, consistency, maxStaleMs: null, minRevision: null };
}

export function kvHandlers(backend: Backend): Handlers<typeof KV> {
  /** All changes of several keys are transactions. */
  const txn = async (command: Parameters<typeof isReadOnly>[0], call: Call): Promise<Done> => {
    const { service } = backend;
    if (isReadOnly(command)) return service.reads.txn(command, call);
    return service.write({ type: "txn", ...command }, call);
  };
  return {
    async range(request, context) {
      const query = queryOf(request);
      const { reads } = backend.service;
      const readCall = readCallOf(context.call, request.serializable);
      const { found, storeRevision } = await reads.query(query, RANGE_BYTES_MAX, readCall);
      context.checkRoom(found.items.reduce((sum, { value }) => sum + value.length, 0));
      return { header: backend.header(storeRevision), ...answerOf(found) };
    },

    rangeStream: (exchange) => new RangeStream(backend, exchange).begin(),

    async put(request, { call }) {
      const put = putOf(request);
      const done = await backend.service.write({ ...put, conditions: [] }, call);
      const previous = done.previous === null ? {} : { prevKv: keyValueOf(done.previous) };
      return { header: backend.header(done.revision), ...previous };
    },

    async deleteRange(request, { call }) {
      const operation = deleteOf(request);
      const done = await txn({ compares: [], success: [operation], failure: [] }, call);
      const result = must(done.txn?.results[0], "a result for the delete");
      if (result.type !== "delete") throw new Error("not the result of a delete");
      const prevKvs = result.previous.map(keyValueOf);
      return { header: backend.header(done.revision), deleted: BigInt(result.deleted), prevKvs };
    },

    async txn(request, { call }) {
      const done = await txn(txnOf(request), call);
      const result = must(done.txn, "a transaction has a result");
      const responses = responsesOf(result, new Revisions(done.revision, result));
      return { header: backend.header(done.revision), succeeded: result.succeeded, responses };
    },

    async compact({ revision, physical }, { call }) {
      if (revision <= 0n) throw failure("compacted");
      const { service } = backend;
      const done = await service.write({ type: "compact", revision: countOf(revision) }, call);
      if (physical) await service.whenPurged(call);
      return { header: backend.header(done.revision) };
    },
  };
}

function answerOf({ items, more, count }: RangeResult) {
  return { kvs: items.map(keyValueOf), more, count: BigInt(count) };
}

/** Answers a range in messages of bounded size, and reads the next when the client has room. */
class RangeStream {
  readonly #backend: Backend;
  readonly #exchange: Exchange<typeof RangeRequestSchema>;

  constructor(backend: Backend, exchange: Exchange<typeof RangeRequestSchema>) {
    this.#backend = backend;
    this.#exchange = exchange;
  }

  begin(): void {
    this.#exchange.receive((request) => {
      this.#run(request).then(
        () => this.#exchange.end(null),
        (error: unknown) => this.#exchange.fail(error),
      );
    });
  }

  async #run(request: RangeRequest): Promise<void> {
    const query = queryOf(request);
    checkStreamed(request);
    const { reads } = this.#backend.service;
    const readCall = readCallOf(this.#exchange.call, request.serializable);
    if (query.countOnly || query.end === undefined || query.order !== undefined) {
      const { found, storeRevision } = await reads.query(query, RANGE_BYTES_MAX, readCall);
      this.#send({ header: this.#backend.header(storeRevision), ...answerOf(found) });
      return;
    }
    await this.#sendPages(query, readCall);
  }

  async #sendPages(query: Query, readCall: ReadCall): Promise<void> {
    const { reads } = this.#backend.service;
    const { unread } = this.#exchange;
    const { end = null, revision = null, keysOnly } = query;
    const counted = await reads.query({ ...query, countOnly: true, limit: 0 }, 0, readCall);
    const at = revision ?? counted.revision;
    const { count } = counted.found;
    let left = query.limit === 0 ? Number.POSITIVE_INFINITY : query.limit;
    for (let start = query.key ?? FIRST_KEY; ; ) {
      const range = { start, end, isReverse: false, since: 0, grouping: null };
      const limits = { entries: Math.min(left, 1_000), bytes: CHUNK_BYTES, isKeysOnly: keysOnly };
      const { found } = await reads.list({ range, revision: at, limits }, readCall);
      left -= found.items.length;
      const last = found.items.at(-1);
      const isLast = found.next === null || left === 0 || last === undefined;
      const kvs = found.items.map((item) => keyValueOf({ ...item, value: item.value ?? EMPTY }));
      const total = { more: found.next !== null, count: BigInt(count) };
      const about = isLast ? { header: this.#backend.header(counted.storeRevision), ...total } : {};
      const takesMore = this.#send({ kvs, ...about });
      if (isLast || this.#exchange.isOver) return;
      start = keyAfter(last.key);
      if (!takesMore || !unread.hasRoom()) await unread.drained();
    }
  }

  #send(rangeResponse: object): boolean {
    return this.#exchange.send(encoded(RangeStreamResponseSchema, { rangeResponse }));
  }
}

const EMPTY = new Uint8Array(0);

/** As in etcd, which sorts by other things than keys only if no order is given. */
function checkStreamed(request: RangeRequest): void {
  const { sortOrder, sortTarget } = request;
  const isByKey = sortTarget === SortTarget.KEY && sortOrder === SortOrder.ASCEND;
  if (sortOrder !== SortOrder.NONE && !isByKey) {
    throw new RpcError(Code.unimplemented, "RangeStream does not support custom sort orders");
  }
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  if (
    [minModRevision, maxModRevision, minCreateRevision, maxCreateRevision].some((r) => r !== 0n)
  ) {
    throw new RpcError(Code.unimplemented, "RangeStream does not support revision filters");
  }
}
