/** Single keys at `/keys/{key}/`. Bodies are exactly `{"value":"…"}`; metadata is in headers. */
import { isUtf8 } from "node:buffer";
import { z } from "zod";
import type { PlainCommand } from "../../core/kv/commands/command.ts";
import type { Key } from "../../core/kv/mvcc/key.ts";
import { type LeaseChoice, NO_LEASE } from "../../core/kv/commands/operation.ts";
import type { LeaseId } from "../../core/kv/mvcc/version.ts";
import type { WriteResult } from "../../service/write-command.ts";
import { bufferOf } from "../../lib/buffer.nodejs.ts";
import { ServiceError } from "../../net/request/errors.ts";
import { textValue } from "../body.ts";
import { HttpError, withHeaders, invalidParam } from "../errors.ts";
import { serializeJson } from "../incremental-json.ts";
import {
  deleteParams,
  flag,
  leaseId,
  readParams,
  ttlOrKeep,
  waitParams,
  writeParams,
} from "../params.ts";
import {
  component,
  DELETE_RESPONSE_HEADERS,
  json,
  KEY_RESPONSE_HEADERS,
  KEY_DELETE,
  KEY_PUT,
  KEY_READ,
  notModified,
  PUT_RESPONSE_HEADERS,
} from "../openapi/common.ts";
import { keyFromPath } from "../url.ts";
import { writeConditions } from "../conditions.ts";
import { type HttpResponse, writeHeaders } from "../responses.ts";
import { route, type RouteContext } from "../route.ts";
import { simpleValue } from "../openapi/responses.ts";
import { type KeyReadResult, readOrWait } from "./long-poll.ts";
import { keyWatchHandler } from "./watch.ts";

export const KEY_SLASHES_NOTE =
  "Slashes, escaped or not, are part of the key, except for a trailing one.";

/** The fields of a put, besides the encoding of its value. */
export const putFields = {
  value: z.string().describe("UTF-8 text, at most 1.5 MiB by default"),
  version: z
    .int()
    .nonnegative()
    .optional()
    .describe("the version that the key must have; 0: it must not exist"),
  ttl: ttlOrKeep
    .optional()
    .describe("the key's TTL in seconds; keep: leave the TTL of an existing key unchanged"),
  lease: leaseId.optional(),
};

const PREFIX = "/keys/";
const PATH = "/keys/{key}/";
const EMPTY = '{"value":""}';

const valueBody = component(
  "Value",
  "A value, with conditions and options for the write.",
  putFields,
);

export const keyRoutes = [
  route({
    ...KEY_READ,
    id: "getValue",
    path: PATH,
    summary: "Read a value",
    description: `A key that does not exist has the value "" and version 0. ${KEY_SLASHES_NOTE}`,
    query: { ...readParams, ...waitParams, strict: flag() },
    watch: keyWatchHandler(PREFIX),
    successes: {
      200: {
        description: "the value, or a watch of it",
        headers: [...KEY_RESPONSE_HEADERS, "X-Accel-Buffering", "Quorate-Cluster-Id"],
        content: {
          "application/json": simpleValue,
          "text/event-stream": z.string().describe("the same events as GET /v1/watch"),
        },
      },
      304: notModified(KEY_RESPONSE_HEADERS),
    },
    example: { url: "/keys/greeting/" },
    async handle(context) {
      const read = await readOrWait(context, keyFromPath(context.path, PREFIX), null);
      const { found, headers, isNotModified } = read;
      if (isNotModified) return { status: 304, headers, body: null };
      if (found !== null) return { status: 200, headers, body: textBody(found.value) };
      if (context.query.strict) throw noSuchKey(read);
      return { status: 200, headers, body: EMPTY };
    },
  }),
  route({
    ...KEY_PUT,
    id: "putValue",
    path: PATH,
    summary: "Write a value",
    description: `Responds once a majority has the write on disk. ${KEY_SLASHES_NOTE}`,
    query: writeParams,
    body: valueBody,
    errorHint: "PUT /v1/kv/<key> stores files as they are (curl -T)",
    successes: { 200: json(simpleValue, PUT_RESPONSE_HEADERS) },
    example: { url: "/keys/greeting/", body: { value: "hello" } },
    async handle(context) {
      const { path, body } = context;
      const key = keyFromPath(path, PREFIX);
      const value = textValue(body.value);
      const done = await putKey(key, value, context);
      const result = () => ({ value: body.value });
      return {
        status: 200,
        headers: writeHeaders(done),
        body: serializeJson(value.length, result),
      };
    },
  }),
  route({
    ...KEY_DELETE,
    id: "deleteValue",
    path: PATH,
    summary: "Delete a key",
    description: "Also succeeds if the key does not exist, with Quorate-Deleted: 0.",
    query: deleteParams,
    successes: { 200: json(simpleValue, DELETE_RESPONSE_HEADERS) },
    example: { url: "/keys/greeting/" },
    async handle(context) {
      const { service, call, path } = context;
      const done = await service.write(
        buildDeleteCommand(keyFromPath(path, PREFIX), context),
        call,
      );
      const headers = { ...writeHeaders(done), "quorate-deleted": String(done.deleted) };
      return { status: 200, headers, body: EMPTY };
    },
  }),
];

/** Builds the response body for a value. Throws HttpError if the value is not valid UTF-8. */
function textBody(value: Uint8Array): HttpResponse["body"] {
  if (isUtf8(value))
    return serializeJson(value.length, () => ({ value: bufferOf(value).toString() }));
  throw new HttpError("NOT_ACCEPTABLE", "the value is not text: read it at /v1/kv/<key>");
}

/** The options of a write, from the parameters or the body. */
interface WriteOptions {
  readonly prev?: boolean;
  readonly version?: number | undefined;
  readonly ttl?: number | "keep" | undefined;
  readonly lease?: LeaseId | undefined;
}

/** Writes a key. Throws ServiceError if an option is in both the query and the body. */
export function putKey(
  key: Key,
  value: Uint8Array,
  { service, call, request, query, body }: RouteContext<WriteOptions, WriteOptions>,
): Promise<WriteResult> {
  const lease = leaseFromOptions({
    ttl: queryOrBody("ttl", query.ttl, body.ttl),
    lease: queryOrBody("lease", query.lease, body.lease),
  });
  const version = queryOrBody("version", query.version, body.version);
  const conditions = writeConditions(request.headers, version);
  const returnPrevious = query.prev === true;
  const written = service.write(
    { type: "put", key, value, lease, conditions, returnPrevious },
    call,
  );
  return lease.kind === "mustKeep" ? written.catch(explainMissingTtl) : written;
}

/** Rethrows the error of a write with `ttl=keep`. For a missing key, it adds the remedy. */
export function explainMissingTtl(error: unknown): never {
  if (!(error instanceof ServiceError) || error.code !== "KEY_NOT_FOUND") throw error;
  const text =
    "there is no such key, so its TTL cannot be kept: to create the key, give it a new TTL or a " +
    "lease, or omit the option";
  throw new ServiceError(error.code, text, { details: error.details, isReplay: error.isReplay });
}

export function buildDeleteCommand(
  key: Key,
  { request, query }: RouteContext<WriteOptions>,
): PlainCommand {
  const conditions = writeConditions(request.headers, query.version);
  return { type: "delete", key, conditions, returnPrevious: query.prev === true };
}

/** Converts the `ttl` and `lease` options of a put. Throws ServiceError if both are set. */
export function leaseFromOptions({ ttl, lease }: Omit<WriteOptions, "version">): LeaseChoice {
  if (ttl !== undefined && lease !== undefined) {
    throw invalidParam("a key can have a ttl or a lease, not both");
  }
  if (lease !== undefined) return { kind: "lease", id: lease };
  if (ttl === undefined) return NO_LEASE;
  return ttl === "keep" ? { kind: "mustKeep" } : { kind: "ttl", ttlMs: ttl };
}

/** The error includes the store's revision, which the client can pass as `since` to wait. */
export function noSuchKey({ storeRevision, headers }: KeyReadResult): HttpError {
  const details = { revision: storeRevision };
  const error = new ServiceError("KEY_NOT_FOUND", "there is no such key", { details });
  return withHeaders(error, headers);
}

function queryOrBody<Value>(
  name: string,
  inQuery: Value | undefined,
  inBody: Value | undefined,
): Value | undefined {
  if (inQuery === undefined) return inBody;
  if (inBody === undefined) return inQuery;
  throw invalidParam(`"${name}" is given twice, as parameter and in the body`);
}
