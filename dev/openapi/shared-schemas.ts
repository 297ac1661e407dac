/** The schemas that no route declares: those of errors and of watch events. */
import { z } from "zod";
import { type Code, STATUS_CODES } from "../../src/http/errors.ts";
import { component } from "../../src/http/openapi/common.ts";
import { encoding, metadata, named, revision } from "../../src/http/openapi/responses.ts";

/** All codes, in the order of their statuses. */
const CODES = Object.keys(STATUS_CODES) as [Code, ...Code[]];

export const errorBody = component("Error", "An error, and its outcome for a write.", {
  code: z.enum(CODES).describe("later releases may add codes"),
  error: z.string().describe("a human-readable description"),
  retryable: z.boolean().describe("whether the same request may succeed later or on another node"),
  outcome: z
    .enum(["not_applied", "unknown"])
    .describe("not_applied: nothing was changed; unknown: the write may or may not be applied"),
  leader: z.string().nullable().describe("the name of the leader, if known"),
  term: z.int().nonnegative(),
  request_id: z.string(),
  details: z.record(z.string(), z.union([z.string(), z.number(), z.boolean(), z.null()])),
});

/** The body of an error that has one of these codes. */
export function errorOf(codes: readonly Code[]) {
  return z.intersection(errorBody, z.looseObject({ code: z.enum(codes) }));
}

/** The data of all watch events except errors. */
export const watchEvent = z
  .union([
    z.strictObject({
      ...named,
      value: z.string(),
      encoding,
      ...metadata,
      prev: z.unknown().optional().describe("with prev=true: the previous state of the key"),
    }),
    z.strictObject({ ...named, mod_revision: revision, prev: z.unknown().optional() }),
    z.strictObject({
      revision,
      confirmed_ms: z.number().optional().describe("see the request header Quorate-Confirm"),
    }),
  ])
  .meta({
    id: "WatchEvent",
    description: "The data of a put, delete, expire or progress event.",
  });
