/** Routes for operators: backups, snapshots, compaction and hashes. */
import { z } from "zod";
import { readParams, wholeNumber } from "../params.ts";
import {
  COMMON_ERRORS,
  component,
  json,
  NOT_SERVING_ERRORS,
  READ_RESPONSE_HEADERS,
  READ_ERRORS,
  WRITE_ERRORS,
} from "../openapi/common.ts";
import { jsonResponse, readHeaders, replayHeaders } from "../responses.ts";
import { route, RESPONSE_SENT } from "../route.ts";
import { compacted, contentHash, savedSnapshot } from "../openapi/responses.ts";
import { createReadCall } from "./long-poll.ts";
import { TIMEOUT_MAX_MS } from "../../lib/timeouts.ts";

export const adminRoutes = [
  route({
    id: "compact",
    methods: ["post"],
    path: "/v1/admin/compact",
    summary: "Compact history",
    body: component("CompactRequest", "The revision to compact to.", {
      revision: z.int().min(1).describe("the oldest revision that stays readable"),
    }),
    successes: { 200: json(compacted) },
    errors: [...WRITE_ERRORS, "READ_TIMEOUT", "REVISION_IN_FUTURE", "REVISION_COMPACTED"],
    example: { url: "/v1/admin/compact", body: { revision: 1 } },
    async handle({ service, call, body: { revision } }) {
      const done = await service.write({ type: "compact", revision }, call);
      const body = { compact_revision: revision, revision: done.revision };
      return jsonResponse(body, replayHeaders(done));
    },
  }),
  route({
    id: "backup",
    path: "/v1/admin/backup",
    summary: "Download a backup",
    description:
      "The whole state at one revision, with checksums. A download without the final checksum " +
      "is incomplete. `quorate backup` verifies a backup, and `quorate restore` creates a new " +
      "cluster from it.",
    query: readParams,
    successes: {
      200: {
        description: "a snapshot, as a stream",
        headers: [...READ_RESPONSE_HEADERS, "Quorate-Revision", "Content-Disposition"],
        content: {
          "application/octet-stream": z.string().meta({ format: "binary" }),
        },
      },
    },
    errors: [...READ_ERRORS, "NOT_ACCEPTABLE"],
    isStream: true,
    async handle(context) {
      const { service, scope, request, reply, responder } = context;
      const backup = await service.backups.begin(createReadCall(context));
      const { revision } = backup;
      const response = responder.begin(request, reply, {
        status: 200,
        headers: {
          ...readHeaders({ ...backup, storeRevision: revision }),
          "quorate-revision": String(revision),
          "content-type": "application/octet-stream",
          "content-disposition": `attachment; filename="quorate-${revision}.backup"`,
        },
      });
      for await (const piece of backup.pieces()) {
        if (!scope.response.write(piece)) await scope.response.drained();
      }
      backup.release();
      response.end();
      return RESPONSE_SENT;
    },
  }),
  route({
    id: "hash",
    path: "/v1/admin/hash",
    summary: "Hash the keyspace",
    description:
      "To compare nodes, request the hash from one, then from the others at the revision that " +
      "it returned. Hashing takes about a second per 200 MB; raise the timeout for more data.",
    query: { ...readParams, revision: wholeNumber().optional() },
    successes: { 200: json(contentHash, READ_RESPONSE_HEADERS) },
    errors: [...READ_ERRORS, "NOT_ACCEPTABLE"],
    async handle(context) {
      const { service, query } = context;
      const reading = await service.reads.hash(query.revision ?? null, createReadCall(context));
      const { revision, found: hash } = reading;
      const { compactRevision } = service.storeStatus();
      const body = { revision, hash, compact_revision: compactRevision };
      return jsonResponse(body, readHeaders(reading));
    },
  }),
  route({
    id: "snapshot",
    methods: ["post"],
    path: "/v1/admin/snapshot",
    summary: "Save a snapshot on this node",
    description:
      "The snapshot includes everything that this node had applied at the time of the request. " +
      "Nodes save snapshots automatically; a manual one shortens the next start. The default " +
      "timeout is 60 seconds.",
    timeoutMs: TIMEOUT_MAX_MS,
    headers: ["Request-Id", "Quorate-Timeout-Ms"],
    successes: { 200: json(savedSnapshot) },
    errors: [...COMMON_ERRORS, ...NOT_SERVING_ERRORS, "READ_TIMEOUT"],
    async handle({ service, call }) {
      const { index, bytes } = await service.backups.save(call);
      return jsonResponse({ index, bytes });
    },
  }),
];
