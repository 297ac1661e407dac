/** The calls with which a follower has the leader renew leases and locks. */
import { byteStringToText, textToByteString } from "../../../lib/buffer.nodejs.ts";
import { byteString, byteStringToBytes } from "../../../lib/bytes.ts";
import { checked, mapped, type ValueOf } from "../../../lib/codec.ts";
import type { Call } from "../../request/call.ts";
import { type ErrorCode, isErrorCode } from "../../request/errors.ts";
import { FORWARD_COUNT_MAX } from "./protocol.ts";
import * as wire from "./wire.ts";

type AuthInfo = Exclude<Call["author"], "node" | null>;

const { bool, either, fields, list, nullable, oneOf, term, tuple, uint, variants } = wire;

const bytesAsString = mapped(wire.sharedBytes, byteStringToBytes, (bytes): string =>
  byteString(bytes),
);
/** Unlike `wire.text`, it is not limited to ASCII. */
const text = mapped(bytesAsString, textToByteString, byteStringToText);
/** A lease id can exceed the safe integers, so it is sent in decimal. */
const leaseId = checked(
  wire.text,
  (digits) => /^\d{1,20}$/.test(digits) && BigInt(digits) < 2n ** 64n,
  "not the id of a lease",
);
const user = mapped(
  tuple(fields({ user: bytesAsString, authRevision: uint, token: nullable(bytesAsString) })),
  (info: AuthInfo) => ({ ...info, token: info.token ?? null }),
  ({ token, ...info }): AuthInfo => (token === null ? info : { ...info, token }),
);
const author = tuple(either(nullable(user), oneOf(["node"]), (value) => value === "node"));
const target = tuple(
  variants({
    lease: fields({ id: leaseId }),
    lock: fields({ name: text, token: uint, ttlMs: uint }),
  }),
);
const errorCode = checked(wire.text, isErrorCode, "not an error") as wire.WireCodec<ErrorCode>;

const idempotencyKey = nullable(text);
/** The mod revision at which the TTL of a lock may be changed. Null: the TTL must stay the same. */
const changesTtlAt = tuple(either(nullable(uint), oneOf(["any"]), (value) => value === "any"));
const request = tuple(
  fields({ term, timeoutMs: uint, author, client: text, idempotencyKey, target, changesTtlAt }),
);
const reply = tuple(
  variants({
    lease: fields({ ttlMs: uint, deadline: uint, isTtlLease: bool }),
    lock: fields({ key: bytesAsString, owner: text }),
    /** The lease does not exist, or the lock is not held with this token. */
    ended: fields({}),
    /** The renewal was not applied, and should be sent again. */
    again: fields({}),
    /** The renewal was not applied, because the lock has another TTL at this mod revision. */
    otherTtl: fields({ modRevision: uint }),
    failed: fields({ code: errorCode, message: text, retryable: bool }),
  }),
);
export const renewalRequests = list(request, FORWARD_COUNT_MAX);
export const renewalReplies = list(reply, FORWARD_COUNT_MAX);

export type RenewalTarget = ValueOf<typeof target>;
export type RenewalRequest = ValueOf<typeof request>;
/** Only the leader of `term` may perform it. */
export type Renewal = Omit<RenewalRequest, "timeoutMs">;
export type RenewalReply = ValueOf<typeof reply>;
export type Renewed = Extract<RenewalReply, { readonly type: "lease" | "lock" }>;
