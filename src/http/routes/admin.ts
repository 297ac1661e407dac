/** Routes for operators: backups, snapshots, compaction and hashes. */
import { once } from "node:events";
import type { ServerResponse } from "node:http";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { setImmediate as nextRound } from "node:timers/promises";
import { z } from "zod";
import type { Backup } from "../../service/backups.ts";
import { type ClientMemory, Holding } from "../../request/memory.ts";
import { Client } from "../../net/client.ts";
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

/** How often the memory that a backup keeps is checked. */
const LOOK_MS = 1_000;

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
      const { service, request, reply, responder } = context;
      const backup = await service.backups.begin(readCall(context));
      try {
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
        await send(backup, response, responder.memory);
      } finally {
        backup.release();
      }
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
      "themselves; by hand it shortens the next start.",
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

/**
 * Sends the backup as fast as the client reads it. Stops if the connection closes, or if there is
 * no memory for the old versions that the backup keeps.
 */
async function send(backup: Backup, response: ServerResponse, memory: ClientMemory): Promise<void> {
  const givenUp = new AbortController();
  const client = Client.of(response.req.socket);
  const holding = new Holding(memory, client, () => givenUp.abort());
  const stopListening = client.whenGone(() => givenUp.abort());
  const { signal } = givenUp;
  const timer = setInterval(() => holding.growTo(backup.replacedBytes()), LOOK_MS);
  try {
    const bytes = Readable.from(inRounds(backup, signal), { objectMode: false });
    // In Node.js 22 a response never closes while others of its connection come before it.
    await Promise.race([pipeline(bytes, response, { signal }), once(signal, "abort")]);
  } catch (error) {
    if (!isCutOff(error)) throw error;
  } finally {
    clearInterval(timer);
    stopListening();
    holding.end();
  }
}

/** Whether the connection closed early. The client notices that the end is missing. */
function isCutOff(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException;
  return ["ABORT_ERR", "ERR_STREAM_PREMATURE_CLOSE", "ECONNRESET", "EPIPE"].includes(code ?? "");
}

/** Lets other work run between two pieces. */
async function* inRounds(backup: Backup, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const chunks = backup.chunks();
  while (!signal.aborted) {
    const next = chunks.next();
    if (next.done === true) return;
    if (next.value.length > 0) yield next.value;
    await nextRound();
  }
}
