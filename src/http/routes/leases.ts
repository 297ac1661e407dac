/** Routes that grant, list, read, renew and revoke leases. */
import { z } from "zod";
import type { Lease } from "../../core/kv/leases.ts";
import type { LeaseId } from "../../core/kv/mvcc/version.ts";
import { must } from "../../lib/assert.ts";
import type { KvService } from "../../service/kv-service.ts";
import type { LeaseWithKeys } from "../../service/reads.ts";
import { noSuchLease } from "../../service/refusals.ts";
import { serializeJson } from "../incremental-json.ts";
import { LEASE_KEY_BYTES_MAX, LEASE_KEYS_MAX, LIST_ENTRIES_DEFAULT } from "../limits.ts";
import {
  commonParams,
  flag,
  leaseId,
  leaseIdText,
  pageParams,
  ttl,
  wholeNumber,
} from "../params.ts";
import {
  component,
  json,
  READ_ERRORS,
  COMMON_REQUEST_HEADERS,
  WRITE_ERRORS,
} from "../openapi/common.ts";
import { invalidParam } from "../errors.ts";
import { jsonResponse, listResponse, replayHeaders } from "../responses.ts";
import { route } from "../route.ts";
import { deleteResult, lease, leaseList, leaseWithKeys } from "../openapi/responses.ts";
import { encodeKeyCursor, invalidCursor, decodeKeyCursor } from "./cursor.ts";
import { serializeKey, serializeLeaseId } from "./serializers.ts";

const LEASES = "/v1/leases";
const LEASE = `${LEASES}/{id}`;

export const leaseRoutes = [
  route({
    id: "listLeases",
    path: LEASES,
    summary: "List leases",
    description: "Sorted by id; the leases of single keys with a ttl come last.",
    query: { ...commonParams, ...pageParams },
    successes: { 200: json(leaseList) },
    errors: READ_ERRORS,
    example: { url: "/v1/leases?limit=10" },
    async handle({ service, call, query: { cursor = "1", limit = LIST_ENTRIES_DEFAULT } }) {
      // The cursor is the id that the next page begins with.
      const from = parseLeaseId(cursor);
      if (from === null) throw invalidCursor();
      // Read one extra lease to find out whether there is another page.
      const found = await service.reads.leases(from, limit + 1, call);
      const items = found.slice(0, limit).map((one) => serializeLease(service, one));
      const next = found[limit];
      return listResponse({ items, cursor: next === undefined ? null : String(next.id) });
    },
  }),
  route({
    id: "grantLease",
    methods: ["post"],
    path: LEASES,
    summary: "Grant a lease",
    description:
      "Keys written with ?lease= are deleted when the lease expires or is revoked. Its timer " +
      "pauses while there is no leader.",
    body: component("LeaseRequest", "A lease to grant.", {
      ttl,
      id: leaseId.optional().describe("the id to use; by default, the server chooses one"),
    }),
    successes: { 201: json(lease, ["Location"], "the lease was granted") },
    errors: [...WRITE_ERRORS, "LEASE_EXISTS", "NO_SPACE"],
    example: { url: "/v1/leases", body: { id: 7, ttl: 30 } },
    async handle({ service, call, body }) {
      const done = await service.write({ type: "grant", id: body.id ?? 0, ttlMs: body.ttl }, call);
      const granted = must(done.leases?.[0], "the grant returned no lease");
      const headers = { ...replayHeaders(done), location: `${LEASES}/${granted.id}` };
      return { ...jsonResponse(serializeLease(service, granted), headers), status: 201 };
    },
  }),
  route({
    id: "getLease",
    path: LEASE,
    summary: "Get a lease and its remaining TTL",
    description:
      "With ?keys=true, also returns its keys in order: at most 1,000 keys and 256 KiB per " +
      "page, which may be fewer than the limit. Pass the returned cursor to get the next page.",
    query: {
      ...commonParams,
      keys: flag(),
      limit: wholeNumber({ min: 1, max: LEASE_KEYS_MAX }).optional(),
      cursor: z.string().optional(),
    },
    successes: { 200: json(leaseWithKeys) },
    errors: [...READ_ERRORS, "LEASE_NOT_FOUND", "INVALID_KEY"],
    example: { url: "/v1/leases/7?keys=true" },
    async handle({ service, call, path, query: { keys, limit, cursor } }) {
      if (!keys && (limit ?? cursor) !== undefined) {
        throw invalidParam('"limit" and "cursor" need "keys"');
      }
      const page = keys && {
        after: cursor === undefined ? null : decodeKeyCursor(cursor),
        entries: limit ?? LEASE_KEYS_MAX,
        bytes: LEASE_KEY_BYTES_MAX,
      };
      const found = await service.reads.lease(idOf(path), page || null, call);
      if (found === null) throw noSuchLease();
      const body = { ...serializeLease(service, found.lease), ...(keys && serializeKeys(found)) };
      const bytes = found.keys.reduce((sum, key) => sum + key.length, 0);
      return { status: 200, headers: {}, body: serializeJson(bytes, () => body) };
    },
  }),
  route({
    id: "renewLease",
    methods: ["put"],
    path: LEASE,
    summary: "Renew a lease",
    headers: COMMON_REQUEST_HEADERS,
    successes: { 200: json(lease) },
    errors: [...WRITE_ERRORS, "READ_TIMEOUT", "LEASE_NOT_FOUND", "INVALID_KEY"],
    example: { url: "/v1/leases/7" },
    async handle({ service, call, path }) {
      const renewed = await service.renew(idOf(path), call);
      if (renewed === null) throw noSuchLease();
      return jsonResponse(serializeLease(service, renewed));
    },
  }),
  route({
    id: "revokeLease",
    methods: ["delete"],
    path: LEASE,
    summary: "Revoke a lease and delete its keys",
    successes: { 200: json(deleteResult) },
    errors: [...WRITE_ERRORS, "LEASE_NOT_FOUND", "INVALID_KEY"],
    example: { url: "/v1/leases/7" },
    async handle({ service, call, path }) {
      const done = await service.write({ type: "revoke", id: idOf(path) }, call);
      return jsonResponse({ deleted: done.deleted, revision: done.revision }, replayHeaders(done));
    },
  }),
];

/** The id in a path. Throws LEASE_NOT_FOUND if it is not valid. */
function idOf(path: string): LeaseId {
  const id = parseLeaseId(path.slice(LEASES.length + 1).replace(/\/$/, ""));
  if (id === null) throw noSuchLease();
  return id;
}

/** Parses a lease id. Returns null if it is invalid. */
function parseLeaseId(text: string): LeaseId | null {
  return leaseIdText.safeParse(text).data ?? null;
}

/** The cursor is the last key of the page. */
function serializeKeys({ keys, more }: LeaseWithKeys) {
  const names = keys.map((key) => {
    const { key: name, key_encoding: encoding } = serializeKey(key);
    return encoding === undefined ? name : { key: name, key_encoding: encoding };
  });
  const last = keys.at(-1);
  return { keys: names, cursor: more && last !== undefined ? encodeKeyCursor(last) : null };
}

/** `deadline_ms` is the remaining time, in milliseconds. */
function serializeLease({ clusterTime }: KvService, { id, ttlMs, deadline }: Lease) {
  return {
    id: serializeLeaseId(id),
    ttl_ms: ttlMs,
    // A follower's cluster time may be earlier than a renewal that the leader has just confirmed.
    deadline_ms: Math.min(Math.max(0, deadline - clusterTime), ttlMs),
  };
}
