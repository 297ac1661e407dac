/**
 * etcd's KV service: keys, transactions and compaction.
 *
 * Unlike in etcd, a Range with `keys_only` also returns the lease of each key. With a `sort_target`
 * but no `sort_order`, it sorts the keys first, and then applies `limit`.
 */
import { TXN_LENGTH_MAX } from "../../core/kv/commands/operation.ts";
import { type Call, type ReadCall, toReadCall } from "../../net/request/call.ts";
import { PIECE_BYTES } from "../../net/request/limits.ts";
import { must } from "../../lib/assert.ts";
import type { Backend } from "./backend.ts";
import {
  type Encoding,
  entryElement,
  listResponse,
  MessageWriter,
  withHeader,
} from "./encoding.ts";
import type { Exchange, Handlers } from "./exchange.ts";
import {
  clampToSafeInteger,
  deleteFromRequest,
  putFromRequest,
  queryFromRangeRequest,
} from "./messages.ts";
import {
  type KV,
  type RangeRequest,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
  type RangeRequestSchema,
} from "../proto/etcd_pb.ts";
import { Code, RpcError } from "../../net/grpc/status.ts";
import { etcdError } from "./errors.ts";
import { txnResponse, writeDeleted, writeRange } from "./results.ts";
import { txnFromRequest } from "./txn.ts";

/** The limit on the keys and values of one response. etcd has only gRPC's limit of 2 GiB. */
const RANGE_BYTES_MAX = 256 * 1024 * 1024;
/** The maximum number of keys in one RangeStream message. */
const CHUNK_KEYS = 1_000;

/** etcd's serializable read is a stale read of this node's state. */
export function readCallOf(call: Call, isSerializable: boolean): ReadCall {
  const consistency = isSerializable ? "stale" : "linearizable";
  return toReadCall(call, { consistency, maxStaleMs: null, minRevision: null });
}

export function kvHandlers(backend: Backend): Handlers<typeof KV> {
  return {
    async range(request, { call }) {
      const query = queryFromRangeRequest(request);
      const readCall = readCallOf(call, request.serializable);
      const listing = await backend.service.reads.query(query, RANGE_BYTES_MAX, readCall);
      const { versions: items, count, more } = listing.found;
      const out = withHeader(backend.header(listing.storeRevision));
      return finishResponse(out, writeRange(out, { items, count, more }, query.keysOnly));
    },

    rangeStream: (exchange) =>
      exchange.receive((request) => streamRange(backend, exchange, request)),

    async put(request, { call }) {
      const { key, value, lease, returnPrevious } = putFromRequest(request);
      const put = { type: "put", key, value, lease, conditions: [], returnPrevious } as const;
      const { revision, previous } = await backend.service.write(put, call);
      return listResponse(
        backend.header(revision),
        previous === null ? [] : [previous],
        entryElement,
      );
    },

    async deleteRange(request, { call }) {
      const txn = { compares: [], success: [deleteFromRequest(request)], failure: [] };
      const done = await backend.service.txn(txn, call);
      const result = must(done.txn?.results[0], "the delete has no result");
      if (result.type !== "delete") throw new Error("expected a delete result");
      const out = withHeader(backend.header(done.revision));
      return finishResponse(out, writeDeleted(out, result));
    },

    async txn(request, { call }) {
      const command = txnFromRequest(request, backend.settings.maxTxnOps ?? TXN_LENGTH_MAX);
      const { revision, txn } = await backend.service.txn(command, call);
      return txnResponse(
        backend.header(revision),
        revision,
        must(txn, "the transaction has no result"),
      );
    },

    async compact({ revision, physical }, { call }) {
      if (revision <= 0n) throw etcdError("compacted");
      const { service } = backend;
      const done = await service.write(
        { type: "compact", revision: clampToSafeInteger(revision) },
        call,
      );
      if (physical) await service.whenPurged(call);
      return { header: backend.header(done.revision) };
    },
  };
}

function* finishResponse(out: MessageWriter, fields: Generator<undefined, void>): Encoding {
  yield* fields;
  return out.finish();
}

/** Sends a range in messages of bounded size. Only the last has the header and the count. */
async function streamRange(
  backend: Backend,
  exchange: Exchange<typeof RangeRequestSchema>,
  request: RangeRequest,
): Promise<void> {
  const query = queryFromRangeRequest(request);
  checkRangeStream(request);
  const call = readCallOf(exchange.call, request.serializable);
  const { reads } = backend.service;
  const { found, storeRevision } = await reads.query(query, Number.POSITIVE_INFINITY, call);
  const { versions } = found;
  for (let from = 0, isLast = false; !isLast; ) {
    let bytes = 0;
    const items = versions.slice(from, from + CHUNK_KEYS).filter(({ key, stored }, at) => {
      bytes += key.length + (query.keysOnly ? 0 : stored.length);
      return at === 0 || bytes <= PIECE_BYTES;
    });
    from += items.length;
    isLast = from === versions.length;
    const range = isLast ? withHeader(backend.header(storeRevision)) : new MessageWriter();
    const total = isLast ? found : { count: 0, more: false };
    const out = new MessageWriter();
    const fields = function* () {
      yield* writeRange(range, { items, count: total.count, more: total.more }, query.keysOnly);
      out.nested(1, range);
    };
    await exchange.sendInSlices(finishResponse(out, fields()));
  }
  exchange.end(null);
}

/** Rejects the sort orders and revision filters that etcd's RangeStream does not support. */
function checkRangeStream(request: RangeRequest): void {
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
