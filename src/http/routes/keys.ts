/** Single keys at `/keys/{key}/`: bodies are exactly `{"value":"…"}`, and headers say the rest. */
import { isUtf8 } from "node:buffer";
import type { IncomingHttpHeaders } from "node:http";
import { z } from "zod";
import type { PlainCommand } from "../../kv/command.ts";
import type { Key } from "../../kv/key.ts";
import { type LeaseChoice, NO_LEASE } from "../../kv/operation.ts";
import type { LeaseId } from "../../kv/version.ts";
import { ServiceError } from "../../request/errors.ts";
import { textValue } from "../body.ts";
import { HttpError, withHeaders } from "../errors.ts";
import { jsonOf } from "../json-pieces.ts";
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
  DELETE_ANSWER,
  json,
  KEY_ANSWER,
  KEY_CHANGE_ERRORS,
  KEY_GET_ERRORS,
  KEY_READ,
  KEY_READ_ERRORS,
  KEY_WRITE,
  notModified,
  PUT_ANSWER,
  PUT_ERRORS,
} from "../openapi/parts.ts";
import { invalid, keyFromPath, writeConditions } from "../request.ts";
import { type Answer, writeHeaders } from "../responses.ts";
import { route } from "../route.ts";
import { simpleValue } from "../openapi/responses.ts";
import { type Found, readOrWait } from "./long-poll.ts";
import { keyWatch } from "./watch.ts";

export const SLASHES = "Slashes, escaped or not, are part of the key, except for a trailing one.";
export const SINCE_TEXT = {
  since: "wait for a change after this revision, or start an event stream after it",
};

/** The fields of a put, besides the encoding of its value. */
export const putFields = {
  value: z.string().describe("UTF-8 text, at most 1.5 MiB by default"),
  version: z
    .int()
    .nonnegative()
    .optional()
    .describe("the version that the key must have; 0: it must not exist"),
  ttl: ttlOrKeep.optional().describe("the key's TTL in seconds; keep: leave the TTL unchanged"),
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
    id: "getValue",
    methods: ["get"],
    path: PATH,
    tag: "values",
    summary: "Read a value",
    description: `A key that does not exist has the value "" and version 0. ${SLASHES}`,
    query: { ...readParams, ...waitParams, strict: flag() },
    texts: SINCE_TEXT,
    watch: keyWatch(PREFIX),
    headers: KEY_READ,
    successes: {
      200: {
        description: "the value, or a watch of it",
        headers: [...KEY_ANSWER, "X-Accel-Buffering", "Quorate-Cluster-Id"],
        content: {
          "application/json": simpleValue,
          "text/event-stream": z.string().describe("the same events as GET /v1/watch"),
        },
      },
      304: notModified(KEY_ANSWER),
    },
    errors: KEY_GET_ERRORS,
    errorHeaders: KEY_READ_ERRORS,
    example: { url: "/keys/greeting/" },
    async handle(context) {
      const read = await readOrWait(context, keyFromPath(context.path, PREFIX), null);
      const { found, headers, isKnown } = read;
      if (isKnown) return { status: 304, headers, body: null };
      if (found !== null) return { status: 200, headers, body: textBody(found.value) };
      if (context.query.strict) throw noSuchKey(read);
      return { status: 200, headers, body: EMPTY };
    },
  }),
  route({
    id: "putValue",
    methods: ["put", "post"],
    path: PATH,
    tag: "values",
    summary: "Write a value",
    description: `Responds once a majority has the write on disk. ${SLASHES}`,
    query: writeParams,
    headers: KEY_WRITE,
    body: valueBody,
    advice: "PUT /v1/kv/<key> stores files as they are (curl -T)",
    successes: { 200: json(simpleValue, PUT_ANSWER) },
    errors: PUT_ERRORS,
    example: { url: "/keys/greeting/", body: { value: "hello" } },
    async handle({ service, call, path, query, body, request }) {
      const key = keyFromPath(path, PREFIX);
      const value = textValue(body.value);
      const put = putOf({ key, value }, request.headers, { query, body });
      const done = await service.write(put, call);
      const answer = () => ({ value: body.value });
      return { status: 200, headers: writeHeaders(done), body: jsonOf(value.length, answer) };
    },
  }),
  route({
    id: "deleteValue",
    methods: ["delete"],
    path: PATH,
    tag: "values",
    summary: "Delete a key",
    description: "Also succeeds if the key does not exist, with Quorate-Deleted: 0.",
    query: deleteParams,
    headers: KEY_WRITE,
    successes: { 200: json(simpleValue, DELETE_ANSWER) },
    errors: KEY_CHANGE_ERRORS,
    example: { url: "/keys/greeting/" },
    async handle({ service, call, path, query, request }) {
      const key = keyFromPath(path, PREFIX);
      const done = await service.write(deleteOf(key, request.headers, query), call);
      const headers = { ...writeHeaders(done), "quorate-deleted": String(done.deleted) };
      return { status: 200, headers, body: EMPTY };
    },
  }),
];

/** The body with the value. Throws HttpError if the value is not text. */
function textBody(value: Uint8Array): Answer["body"] {
  const { buffer, byteOffset, length } = value;
  const text = () => Buffer.from(buffer, byteOffset, length).toString();
  if (isUtf8(value)) return jsonOf(length, () => ({ value: text() }));
  throw new HttpError("NOT_ACCEPTABLE", "the value is not text: read it at /v1/kv/<key>");
}

/** The version and the lease of a write, from the parameters or the body. */
interface Terms {
  readonly version?: number | undefined;
  readonly ttl?: number | "keep" | undefined;
  readonly lease?: LeaseId | undefined;
}

/** The command of a put. Throws ServiceError if a field is given twice. */
export function putOf(
  {
    key,
    value,
    returnPrevious = false,
  }: {
    readonly key: Key;
    readonly value: Uint8Array;
    readonly returnPrevious?: boolean;
  },
  headers: IncomingHttpHeaders,
  { query, body }: { readonly query: Terms; readonly body: Terms },
): PlainCommand {
  const lease = leaseOf({
    ttl: once("ttl", query.ttl, body.ttl),
    lease: once("lease", query.lease, body.lease),
  });
  const conditions = writeConditions(headers, once("version", query.version, body.version));
  return { type: "put", key, value, lease, conditions, returnPrevious };
}

export function deleteOf(
  key: Key,
  headers: IncomingHttpHeaders,
  { version, prev: returnPrevious = false }: Pick<Terms, "version"> & { readonly prev?: boolean },
): PlainCommand {
  const conditions = writeConditions(headers, version);
  return { type: "delete", key, conditions, returnPrevious };
}

/** The lease of a put. */
export function leaseOf({ ttl, lease }: Omit<Terms, "version">): LeaseChoice {
  if (ttl !== undefined && lease !== undefined) {
    throw invalid("a key can have a ttl or a lease, not both");
  }
  if (lease !== undefined) return { kind: "lease", id: lease };
  if (ttl === undefined) return NO_LEASE;
  return ttl === "keep" ? { kind: "keep" } : { kind: "ttl", ttlMs: ttl };
}

/** The error contains the revision after which a client can wait for the key. */
export function noSuchKey({ storeRevision, headers }: Found): HttpError {
  const details = { revision: storeRevision };
  const error = new ServiceError("KEY_NOT_FOUND", "there is no such key", { details });
  return withHeaders(error, headers);
}

function once<Value>(
  name: string,
  inQuery: Value | undefined,
  inBody: Value | undefined,
): Value | undefined {
  if (inQuery === undefined) return inBody;
  if (inBody === undefined) return inQuery;
  throw invalid(`"${name}" is given twice, as parameter and in the body`);
}
