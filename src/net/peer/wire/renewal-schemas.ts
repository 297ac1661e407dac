/** The call with which a member that is behind has the leader renew leases and locks. */
import { byteString, byteStringToBytes, type Uint64, uint64Of } from "../../../lib/bytes.ts";
import { checked, mapped, type ValueOf } from "../../../lib/codec.ts";
import { FORWARD_COUNT_MAX } from "./protocol.ts";
import * as wire from "./wire.ts";

const { bool, fields, list, nullable, text, tuple, uint, variants } = wire;

const bytesAsString = mapped(wire.sharedBytes, byteStringToBytes, (bytes): string =>
  byteString(bytes),
);
/** A lease id can exceed the safe integers, so it is sent in decimal. */
const leaseId = mapped(
  checked(text, (digits) => /^\d{1,20}$/.test(digits) && BigInt(digits) < 2n ** 64n, "not an id"),
  (id: Uint64): string => String(id),
  (digits): Uint64 => uint64Of(BigInt(digits)),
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
