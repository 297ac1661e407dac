/** Routes for transactions, and for deletes by prefix, which run as transactions. */
import { z } from "zod";
import type { Operation } from "../../core/kv/commands/operation.ts";
import {
  type SuccessResult,
  resultBytes,
  type OperationResult,
} from "../../core/kv/commands/result.ts";
import { must } from "../../lib/assert.ts";
import type { Call } from "../../net/request/call.ts";
import type { KvService } from "../../service/kv-service.ts";
import { type Headers, HttpError, invalidParam } from "../errors.ts";
import { serializeJson } from "../incremental-json.ts";
import { commonParams, flag } from "../params.ts";
import { json, TXN_RESPONSE_HEADERS, WRITE_ERRORS } from "../openapi/common.ts";
import { jsonResponse, writeHeaders } from "../responses.ts";
import { route } from "../route.ts";
import { deleteResult, txnResult } from "../openapi/responses.ts";
import { explainMissingTtl } from "./keys.ts";
import { encoding, parsePrefixRange, txnBody } from "./txn-body.ts";
import { readTxn } from "./txn-request.ts";
import { serializeResults } from "./txn-results.ts";

export const txnRoutes = [
  route({
    id: "deleteKeys",
    methods: ["delete"],
    path: "/v1/kv",
    summary: "Delete keys by prefix, in one revision",
    description: "Requires a non-empty prefix, or all=true.",
    query: {
      ...commonParams,
      prefix: z.string().min(1).optional(),
      key_encoding: encoding.optional(),
      all: flag(),
    },
    successes: { 200: json(deleteResult, [...TXN_RESPONSE_HEADERS, "Quorate-Deleted"]) },
    errors: [...WRITE_ERRORS, "INVALID_KEY", "KEY_TOO_LONG"],
    example: { url: "/v1/kv?prefix=old/" },
    async handle({ service, call, query: { prefix, key_encoding: of, all } }) {
      if ((prefix === undefined) === !all) {
        throw invalidParam("specify a non-empty prefix, or all=true");
      }
      const operation = {
        type: "delete",
        ...parsePrefixRange(prefix ?? "", of),
        returnPrevious: false,
      } as const;
      const { done, result } = await runOperation(service, call, operation);
      const { deleted } = result;
      const headers = { ...txnHeaders(done), "quorate-deleted": String(deleted) };
      return jsonResponse({ deleted, revision: done.revision }, headers);
    },
  }),
  route({
    id: "transact",
    methods: ["post"],
    path: "/v1/txn",
    summary: "Run a transaction",
    description:
      "Runs the success operations if all compares hold, otherwise the failure operations, as " +
      "one log entry and one revision. Each list has at most 10,000 items, and the body at most " +
      "8 MiB. With an idempotency key, each list has at most 128 items. A " +
      "compare names exactly one of version, mod_revision, create_revision, lease, value and " +
      "exists; a get names a key or a prefix. A transaction that can write is rejected if it " +
      "would read more than 50,000 keys or 16 MiB: use a list instead.",
    query: { ...commonParams, fail: z.enum(["409"], "use 409, or leave it out").optional() },
    unreadBody: txnBody,
    successes: { 200: json(txnResult, TXN_RESPONSE_HEADERS) },
    errors: [
      ...WRITE_ERRORS,
      "INVALID_KEY",
      "KEY_TOO_LONG",
      "INVALID_VALUE",
      "KEY_NOT_FOUND",
      "LEASE_NOT_FOUND",
      "NOT_A_NUMBER",
      "READ_TIMEOUT",
      "NO_SPACE",
      "TXN_FAILED",
    ],
    example: {
      url: "/v1/txn",
      body: {
        compare: [{ key: "app/color", exists: true }],
        success: [{ put: { key: "app/color", value: "green" } }],
        failure: [{ get: { key: "app/color" } }],
      },
    },
    async handle({ service, call, request, scope, query: { fail } }) {
      const txn = await readTxn(request, scope);
      if (fail !== undefined && txn.failure.length > 0) {
        throw invalidParam('fail=409 cannot be used with operations in "failure"');
      }
      // Only a put with `ttl=keep` can fail for a missing key.
      const done = await service.txn(txn, call).catch(explainMissingTtl);
      const { revision } = done;
      const { succeeded, results } = must(done.txn, "the transaction has no result");
      if (fail !== undefined && !succeeded) {
        const about = { details: { revision }, isReplay: done.isReplay === true };
        throw new HttpError("TXN_FAILED", "a compare failed, so nothing was written", about);
      }
      const result = () => ({
        succeeded,
        revision,
        results: serializeResults(results),
        ...(done.areValuesOmitted && { values_omitted: true }),
      });
      return {
        status: 200,
        headers: txnHeaders(done),
        body: serializeJson(resultBytes(done), result),
      };
    },
  }),
];

/** Runs one operation as a transaction, and returns its result. */
export async function runOperation<One extends Operation>(
  service: KvService,
  call: Call,
  operation: One,
): Promise<{
  readonly done: SuccessResult;
  readonly result: Extract<OperationResult, { readonly type: One["type"] }>;
}> {
  const done = await service.txn({ compares: [], success: [operation], failure: [] }, call);
  const [result] = must(done.txn, "the transaction has no result").results;
  // A result always has the same type as its operation.
  return { done, result: result as Extract<OperationResult, { readonly type: One["type"] }> };
}

/** Returns the write headers without those that describe a single key. */
export function txnHeaders(done: SuccessResult): Headers {
  const { "quorate-version": _, ...headers } = writeHeaders({ ...done, current: null });
  return headers;
}
