/** Locks with fencing tokens. */
import { createHash, randomBytes } from "node:crypto";
import { z } from "zod";
import { byteStringToText } from "../../lib/buffer.nodejs.ts";
import { formatTime } from "../../lib/time.nodejs.ts";
import type { HeldLock, LockState } from "../../service/locks/locks.ts";
import { authenticate } from "../authenticate.ts";
import { LIST_ENTRIES_DEFAULT } from "../limits.ts";
import { commonParams, duration, pageParams, ttl, wholeNumber } from "../params.ts";
import {
  component,
  json,
  IDEMPOTENT_WRITE_HEADERS,
  READ_ERRORS,
  COMMON_REQUEST_HEADERS,
  WRITE_ERRORS,
} from "../openapi/common.ts";
import { invalidParam } from "../errors.ts";
import { keyFromPath } from "../url.ts";
import { jsonResponse, listResponse, replayHeaders } from "../responses.ts";
import { route } from "../route.ts";
import { lock, lockList, lockState, released } from "../openapi/responses.ts";
import { encodeKeyCursor, decodeKeyCursor } from "./cursor.ts";
import { LazyArray } from "../incremental-json.ts";

const LOCKS = "/v1/locks";
const LOCK = `${LOCKS}/{name}`;
/** The request stays open while it waits for the lock. */
const WAIT_MAX_S = 60;
/** The number of random bytes in a generated owner name, enough to be unguessable. */
const OWNER_BYTES = 12;

/** Seconds or a duration such as `5s`, rounded up to whole milliseconds to be added to a TTL. */
const wait = z
  .union(
    [
      z
        .number()
        .min(0)
        .max(WAIT_MAX_S)
        .transform((seconds) => Math.ceil(seconds * 1_000)),
      duration({ minMs: 0, maxMs: WAIT_MAX_S * 1_000 }).transform(Math.ceil),
    ],
    `use seconds or a duration such as 500ms, up to ${WAIT_MAX_S} s`,
  )
  .describe("how long to wait for the lock: seconds, or a duration such as 5s");

export const lockRoutes = [
  route({
    id: "listLocks",
    path: LOCKS,
    summary: "List locks and their holders",
    query: { ...commonParams, ...pageParams },
    successes: { 200: json(lockList) },
    errors: READ_ERRORS,
    example: { url: "/v1/locks?limit=10" },
    async handle({ service, call, query: { cursor, limit = LIST_ENTRIES_DEFAULT } }) {
      // The cursor is the key that the next page begins with.
      const from = cursor === undefined ? null : decodeKeyCursor(cursor);
      const { locks, next } = await service.locks.list(from, limit, call);
      return listResponse({
        items: new LazyArray(locks, serializeState),
        cursor: next && encodeKeyCursor(next),
      });
    },
  }),
  route({
    id: "getLock",
    path: LOCK,
    summary: "Get the holder of a lock",
    successes: { 200: json(lockState) },
    errors: READ_ERRORS,
    example: { url: "/v1/locks/deploy" },
    async handle({ service, call, path }) {
      const name = nameIn(path);
      return jsonResponse(serializeState({ name, ...(await service.locks.state(name, call)) }));
    },
  }),
  route({
    id: "takeLock",
    methods: ["post"],
    path: LOCK,
    summary: "Acquire a lock",
    description:
      "Each holder gets a higher fencing token. To guard a write, use a transaction that " +
      "compares the create_revision of the lock's key with the token. A retry with the same " +
      "owner, or without an owner but with the same Idempotency-Key, resumes the earlier " +
      "request.",
    headers: [...IDEMPOTENT_WRITE_HEADERS, "Quorate-Keep-Place"],
    body: component("LockRequest", "A lock request.", {
      owner: z
        .string()
        .min(1)
        .max(256)
        .refine(
          (text) => text.isWellFormed(),
          "it has an unpaired surrogate, so it is not valid text",
        )
        .optional()
        .describe("identifies the caller: a retry with the same owner gets the same lock"),
      ttl,
      wait: wait.optional(),
    }),
    successes: { 200: json(lock) },
    errors: [...WRITE_ERRORS, "READ_TIMEOUT", "LOCK_HELD", "NO_SPACE"],
    example: { url: "/v1/locks/deploy", body: { owner: "me", ttl: 30 } },
    async handle({ service, call, path, body, request, reply }) {
      const { owner = generateOwner(call.idempotencyKey), ttl: ttlMs, wait: waitMs = 0 } = body;
      const keepsPlace = isPlaceKept(request.headers["quorate-keep-place"]) && waitMs > 0;
      // Without the scope, because a waiter whose client is gone needs its user to delete its key.
      const signIn = () => authenticate(service, reply);
      const wanted = { name: nameIn(path), owner, ttlMs, waitMs, keepsPlace, signIn };
      const held = await service.locks.acquire(wanted, call);
      return jsonResponse(serializeLock(held), replayHeaders(held));
    },
  }),
  route({
    id: "renewLock",
    methods: ["put"],
    path: LOCK,
    summary: "Renew a lock",
    headers: COMMON_REQUEST_HEADERS,
    body: component("LockRenewal", "A lock to renew.", { token: z.int().min(1), ttl }),
    successes: { 200: json(lock) },
    errors: [...WRITE_ERRORS, "READ_TIMEOUT", "LOCK_HELD"],
    example: { url: "/v1/locks/deploy", body: { token: 812, ttl: 30 } },
    async handle({ service, call, path, body }) {
      const holding = { name: nameIn(path), token: body.token };
      return jsonResponse(serializeLock(await service.locks.renew(holding, body.ttl, call)));
    },
  }),
  route({
    id: "releaseLock",
    methods: ["delete"],
    path: LOCK,
    summary: "Release a lock",
    query: { ...commonParams, token: wholeNumber().optional() },
    successes: { 200: json(released) },
    errors: [...WRITE_ERRORS, "READ_TIMEOUT"],
    example: { url: "/v1/locks/deploy?token=812" },
    async handle({ service, call, path, query: { token } }) {
      const name = nameIn(path);
      if (token === undefined) {
        throw invalidParam(
          'the parameter "token" is required: pass the token that was returned with the lock',
        );
      }
      const result = await service.locks.release({ name, token }, call);
      return jsonResponse({ released: result.released }, replayHeaders(result));
    },
  }),
];

function serializeState({ name, holder, waiting }: LockState & { readonly name: string }) {
  return { name, holder: holder === null ? null : serializeLock(holder), waiting };
}

function serializeLock({ key, token, owner, since }: HeldLock) {
  return {
    token,
    owner,
    key: byteStringToText(key),
    ...(since !== undefined && { since: formatTime(since) }),
  };
}

function isPlaceKept(header: string | string[] | undefined): boolean {
  if (header === undefined || header === "true") return header !== undefined;
  throw invalidParam('Quorate-Keep-Place can only be "true"');
}

function nameIn(path: string): string {
  return byteStringToText(keyFromPath(path, `${LOCKS}/`));
}

/**
 * Generates an owner name for a request without one. The name is derived from the idempotency key,
 * if any, so that a retry through any node has the same owner.
 */
function generateOwner(idempotencyKey: string | null): string {
  if (idempotencyKey === null) return randomBytes(OWNER_BYTES).toString("hex");
  const digest = createHash("sha256").update(idempotencyKey).digest();
  return digest.subarray(0, OWNER_BYTES).toString("hex");
}
