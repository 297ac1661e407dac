/** Routes for operators: backups, snapshots, compaction and hashes. */
import { z } from "zod";
import { TIMEOUT_MAX_MS } from "../limits.ts";
import { anyParams, readParams, wholeNumber } from "../params.ts";
import {
  ANY_ERRORS,
  component,
  json,
  NOT_SERVED,
  READ_ANSWER,
  READ_ERRORS,
  WRITE_ERRORS,
} from "../openapi/parts.ts";
import { jsonAnswer, readHeaders, replayHeaders } from "../responses.ts";
import { route, SENT } from "../route.ts";
import { compacted, contentHash, savedSnapshot } from "../openapi/responses.ts";
import { readCall } from "./long-poll.ts";

export const adminRoutes = [
  route({
    id: "compact",
    methods: ["post"],
    path: "/v1/admin/compact",
    tag: "administration",
    summary: "Forget what was before a revision",
    query: anyParams,
    body: component("CompactRequest", "How much of the history to forget.", {
      revision: z.int().min(1).describe("the oldest that is to be readable after it"),
    }),
    successes: { 200: json(compacted) },
    errors: [...WRITE_ERRORS, "READ_TIMEOUT", "REVISION_IN_FUTURE", "REVISION_COMPACTED"],
    example: { url: "/v1/admin/compact", body: { revision: 1 } },
    async handle({ service, call, body: { revision } }) {
      const done = await service.write({ type: "compact", revision }, call);
      const body = { compact_revision: revision, revision: done.revision };
      const headers = replayHeaders({ isReplay: done.isReplay === true });
      return { status: 200, headers, body: JSON.stringify(body) };
    },
  }),
  route({
    id: "backup",
    methods: ["get"],
    path: "/v1/admin/backup",
    tag: "administration",
    summary: "Copy the whole state, as it is at one revision",
    description:
      "Bytes with checksums, which end with one over all of them: what ends without it is not " +
      "whole. `quorate backup` checks them, and `quorate restore` makes a new cluster of them.",
    query: readParams,
    successes: {
      200: {
        description: "a snapshot, until its end",
        headers: [...READ_ANSWER, "Quorate-Revision", "Content-Disposition"],
        content: {
          "application/octet-stream": z.string().describe("the bytes of a snapshot"),
        },
      },
    },
    errors: [...READ_ERRORS, "NOT_ACCEPTABLE"],
    example: { url: "/v1/admin/backup" },
    isStream: true,
    async handle(context) {
      const { service, scope, request, reply, responder } = context;
      const backup = await service.backups.begin(readCall(context));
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
      return SENT;
    },
  }),
  route({
    id: "hash",
    methods: ["get"],
    path: "/v1/admin/hash",
    tag: "administration",
    summary: "One number for all that is there at a revision",
    description:
      "To compare nodes by: ask one, then the others with the revision that it has answered. " +
      "About a second for 200 MB; give it more time where there is more.",
    query: { ...readParams, revision: wholeNumber().optional() },
    successes: { 200: json(contentHash, READ_ANSWER) },
    errors: [...READ_ERRORS, "NOT_ACCEPTABLE"],
    example: { url: "/v1/admin/hash" },
    async handle(context) {
      const { service, query } = context;
      const reading = await service.reads.hash(query.revision ?? null, readCall(context));
      const { revision, found: hash } = reading;
      const { compactRevision } = service.storeStatus();
      const body = { revision, hash, compact_revision: compactRevision };
      return { status: 200, headers: readHeaders(reading), body: JSON.stringify(body) };
    },
  }),
  route({
    id: "snapshot",
    methods: ["post"],
    path: "/v1/admin/snapshot",
    tag: "administration",
    summary: "Write a snapshot to the disk of this very node",
    description:
      "It has all that is applied on this node when it is asked for. Nodes do that by " +
      "themselves; by hand it shortens the next start. The default timeout is 60 seconds.",
    timeoutMs: TIMEOUT_MAX_MS,
    query: anyParams,
    headers: ["Request-Id", "Quorate-Timeout-Ms"],
    successes: { 200: json(savedSnapshot) },
    errors: [...ANY_ERRORS, ...NOT_SERVED, "READ_TIMEOUT"],
    example: { url: "/v1/admin/snapshot" },
    async handle({ service, call }) {
      const { index, bytes } = await service.backups.save(call);
      return jsonAnswer({ index, bytes });
    },
  }),
];
