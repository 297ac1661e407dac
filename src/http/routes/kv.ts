/** Single keys at `/v1/kv/{key}`, with their metadata in the body. */
import { z } from "zod";
import { byteStringToText } from "../../lib/buffer.nodejs.ts";
import type { WriteResult } from "../../service/write-command.ts";
import { parseValue } from "../body.ts";
import type { Headers } from "../errors.ts";
import { serializeJson } from "../incremental-json.ts";
import { refuseMislabeledPut } from "../mislabeled-put.ts";
import { deleteParams, flag, pastParams, readParams, waitParams, writeParams } from "../params.ts";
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
  WRITE_ERRORS,
} from "../openapi/common.ts";
import { acceptsOnlyBytes } from "../request-headers.ts";
import { keyFromPath } from "../url.ts";
import {
  type HttpResponse,
  expiryHeaders,
  jsonResponse,
  keyHeaders,
  writeHeaders,
} from "../responses.ts";
import { route } from "../route.ts";
import { counter, deleteResult, keyValue, putResult } from "../openapi/responses.ts";
import {
  serializeItem,
  serializeItemWithExpiry,
  serializeExpiry,
  serializeMetadata,
} from "./serializers.ts";
import { revisionOf } from "./history.ts";
import { readOrWait } from "./long-poll.ts";
import { buildDeleteCommand, noSuchKey, putFields, putKey, KEY_SLASHES_NOTE } from "./keys.ts";
import { runOperation, txnHeaders } from "./txn.ts";
import { encoding, incrementFields } from "./txn-body.ts";
import { keyWatchHandler } from "./watch.ts";

const PREFIX = "/v1/kv/";
const PATH = "/v1/kv/{key}";
const BYTES_TYPE = "application/octet-stream";
const INCREMENT = "/increment";
const bytes = z.string().meta({ format: "binary", description: "the raw bytes of the value" });

const kvBody = component("PutRequest", "Like Value, but accepts any bytes in base64.", {
  ...putFields,
  encoding: encoding.optional(),
});

const PUT_FIELDS: ReadonlySet<string> = new Set(Object.keys(kvBody.shape));

export const kvRoutes = [
  route({
    ...KEY_READ,
    id: "getKey",
    path: PATH,
    summary: "Read a key with its metadata",
    description: KEY_SLASHES_NOTE,
    query: { ...readParams, ...waitParams, raw: flag(), ...pastParams },
    watch: keyWatchHandler(PREFIX),
    successes: {
      200: {
        description: "the key, its bytes, or a watch of it",
        headers: [
          ...KEY_RESPONSE_HEADERS,
          "X-Accel-Buffering",
          "Quorate-Cluster-Id",
          "X-Content-Type-Options",
          "Content-Security-Policy",
        ],
        content: {
          "application/json": keyValue,
          [BYTES_TYPE]: bytes,
          "text/event-stream": z.string().describe("the same events as GET /v1/watch"),
        },
      },
      304: notModified(KEY_RESPONSE_HEADERS),
    },
    example: { url: "/v1/kv/app/color" },
    async handle(context) {
      const { path, query, request } = context;
      const key = keyFromPath(path, PREFIX);
      const revision = query.at === undefined ? query.revision : await revisionOf(context);
      const read = await readOrWait(context, key, revision ?? null);
      const { found, headers, isNotModified } = read;
      if (isNotModified) return { status: 304, headers, body: null };
      if (found === null) throw noSuchKey(read);
      if (query.raw || acceptsOnlyBytes(request.headers))
        return bytesResponse(found.value, headers);
      const whole = () => serializeItemWithExpiry(found);
      return { status: 200, headers, body: serializeJson(found.value.length, whole) };
    },
  }),
  route({
    ...KEY_PUT,
    id: "putKey",
    path: PATH,
    summary: "Write a key",
    description:
      "A body that is not of type JSON is stored unchanged. Text that is the JSON of a put is " +
      `refused, unless its type is ${BYTES_TYPE}. ${KEY_SLASHES_NOTE}`,
    query: { ...writeParams, prev: flag() },
    body: kvBody,
    bytes: { [BYTES_TYPE]: bytes, "text/plain": bytes },
    successes: {
      200: json(putResult, PUT_RESPONSE_HEADERS, "the key was updated"),
      201: json(putResult, PUT_RESPONSE_HEADERS, "the key was created"),
    },
    example: { url: "/v1/kv/app/color", body: { value: "blue" } },
    async handle(context) {
      const { path, query, body, raw, request } = context;
      const key = keyFromPath(path, PREFIX);
      if (raw !== null) refuseMislabeledPut(raw, request.headers["content-type"], PUT_FIELDS);
      const value = raw ?? parseValue(body.value, body.encoding);
      const done = await putKey(key, value, context);
      const { current, previous } = done;
      const result = () => ({
        key: byteStringToText(key),
        ...(current !== null && { ...serializeMetadata(current), ...serializeExpiry(done) }),
        ...(query.prev && serializePrevious(done)),
      });
      return {
        status: current?.version === 1 ? 201 : 200,
        headers: writeHeaders(done),
        body: serializeJson(previous?.value.length ?? 0, result),
      };
    },
  }),
  route({
    ...KEY_DELETE,
    id: "deleteKey",
    path: PATH,
    summary: "Delete a key",
    query: { ...deleteParams, prev: flag() },
    successes: { 200: json(deleteResult, DELETE_RESPONSE_HEADERS) },
    example: { url: "/v1/kv/app/color" },
    async handle(context) {
      const { service, call, path, query } = context;
      const done = await service.write(
        buildDeleteCommand(keyFromPath(path, PREFIX), context),
        call,
      );
      const { deleted, revision, previous } = done;
      const headers = { ...writeHeaders(done), "quorate-deleted": String(deleted) };
      const result = () => ({ deleted, revision, ...(query.prev && serializePrevious(done)) });
      return { status: 200, headers, body: serializeJson(previous?.value.length ?? 0, result) };
    },
  }),
  route({
    id: "incrementKey",
    methods: ["post"],
    path: `${PATH}${INCREMENT}`,
    summary: "Count",
    description:
      "Adds to the integer stored in the key, or to `initial` if the key does not exist.",
    body: z.strictObject(incrementFields),
    isBodyOptional: true,
    successes: { 200: json(counter, PUT_RESPONSE_HEADERS) },
    errors: [...WRITE_ERRORS, "NOT_A_NUMBER", "NO_SPACE"],
    example: { url: "/v1/kv/app/visits/increment", body: { by: 5 } },
    async handle({ service, call, path, body }) {
      const key = keyFromPath(path.replace(/\/$/, "").slice(0, -INCREMENT.length), PREFIX);
      const operation = { type: "increment", key, ...body } as const;
      const { done, result } = await runOperation(service, call, operation);
      const { value, current } = result;
      const { lease } = current;
      const headers = {
        ...txnHeaders(done),
        ...keyHeaders(current),
        ...(lease !== undefined && expiryHeaders({ expiry: service.reads.expiryOfWritten(lease) })),
      };
      return jsonResponse({ value, ...serializeMetadata(current) }, headers);
    },
  }),
];

/** Serializes the previous value, which is null only if the key did not exist. */
function serializePrevious({ previous, areValuesOmitted }: WriteResult) {
  if (areValuesOmitted) return { values_omitted: true };
  return { prev: previous === null ? null : serializeItem(previous) };
}

/** Returns the raw value. The headers stop browsers from running it as a page of this origin. */
function bytesResponse(value: Uint8Array, headers: Headers): HttpResponse {
  const safe = {
    "content-type": BYTES_TYPE,
    "x-content-type-options": "nosniff",
    "content-security-policy": "sandbox",
  };
  return { status: 200, headers: { ...headers, ...safe }, body: value };
}
