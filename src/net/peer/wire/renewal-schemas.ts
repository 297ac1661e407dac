/** The call with which a member that is behind has the leader renew leases and locks. */
import { byteStringToText, textToByteString } from "../../../lib/buffer.nodejs.ts";
import { byteString, byteStringToBytes } from "../../../lib/bytes.ts";
import { checked, mapped, type ValueOf } from "../../../lib/codec.ts";
import { FORWARD_COUNT_MAX } from "./protocol.ts";
import * as wire from "./wire.ts";

const { bool, fields, list, nullable, tuple, uint, variants } = wire;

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
const author = tuple(
  fields({ user: bytesAsString, authRevision: uint, token: nullable(bytesAsString) }),
);
const renewalTarget = variants({
  lease: fields({ id: leaseId }),
  lock: fields({ name: text, token: uint, ttlMs: uint }),
});
const relayedRenewal = tuple(
  fields({ author: nullable(author), client: text, target: tuple(renewalTarget) }),
);
const renewed = tuple(
  variants({
    lease: fields({ ttlMs: uint, deadline: uint, isTtlLease: bool }),
    lock: fields({ key: bytesAsString, owner: text }),
  }),
);

export const renewalRequest = list(relayedRenewal, FORWARD_COUNT_MAX);
/** Null stands for a renewal that failed, for any reason. */
export const renewalReply = list(nullable(renewed), FORWARD_COUNT_MAX);

export type RenewalTarget = ValueOf<typeof renewalTarget>;
export type RelayedRenewal = ValueOf<typeof relayedRenewal>;
export type Renewed = ValueOf<typeof renewed>;
