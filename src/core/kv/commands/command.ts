/**
 * The binary encoding of commands.
 *
 * ```
 * command    = format (u8, 1 to 5: see format.ts), op (u8), then by op:
 *   1 put      flags (u8), [lease,] conditions, key (sized), [value (sized)]
 *   2 delete   flags (u8), conditions, key (sized)
 *   3 compact  revision (varint)
 *   4 txn      txn
 *   5 grant    id (varint; 0: the next free one), ttlMs (varint)
 *   6 renew    count (varint), ids (varints)
 *   7 revoke   id (varint)
 *   8 expire   count (varint), ids (varints)
 *   9 clock    no fields
 *  10 once     idempotency key (sized), then another command, its format and op included: one that
 *              allows an idempotency key (see traits.ts)
 *  11 bump     revision (varint)
 *  12 quota    bytes (varint), flags (u8: 1: disks are low; 2: history is kept; 4: inherited;
 *              8: usage is counted as in etcd)
 *  13 format   format (varint), and from format 3 on, optionally, two cluster ids (sized)
 *  14 as       user (sized), auth revision (varint), hash of the token (sized; empty: none), then a
 *              `once` or `auth` command, or one that `once` may wrap
 *  15 auth     change of users: see auth/codec.ts
 *  16 import   leases and revisions of another cluster: see import.ts
 *  17 alarm    change of alarms: see alarms.ts
 *  18 time     Unix milliseconds (varint)
 *  19 prefixQuota  change of prefix quotas: see prefix-quotas.ts
 * flags      = 1: return the previous version; of a put, 2: a lease follows; 4: no value follows
 * txn, lease = see operation.ts
 * conditions = see compare.ts
 * ```
 *
 * Commands are kept in logs and read by nodes of other versions: a change of meaning needs another
 * op or format. A node refuses an unknown command, and never skips it.
 */
import { AssertionError, unreachable } from "../../../lib/assert.ts";
import {
  BytePool,
  ByteReader,
  ByteWriter,
  MalformedError,
  NewerFormatError,
} from "../../../lib/bytes.ts";
import { alarmChangeCodec } from "../alarms.ts";
import type { AuthChange } from "../auth/change.ts";
import { changeCodec } from "../auth/codec.ts";
import { isOnlyBcrypt } from "../auth/password-hash.ts";
import type {
  AuthenticatedCommand,
  Change,
  Command,
  IdempotentCommand,
  PlainCommand,
  Put,
  Quota,
} from "./command-types.ts";
import { type Compare, decodeConditions, encodeConditions } from "./compare.ts";
import {
  CommandWriter,
  decodeClusterIds,
  encodeClusterIds,
  FORMAT,
  FORMAT_3,
  FORMAT_4,
  FORMAT_5,
  formatOf,
} from "../format.ts";
import { importCodec, validateImport } from "./import.ts";
import {
  decodeLease,
  decodeTxn,
  decodeValue,
  encodeLease,
  encodeTxn,
  encodeValue,
  NO_LEASE,
  type Operation,
  RETURN_PREVIOUS,
  KEEP_VALUE,
} from "./operation.ts";
import { decodeFlags, decodeKey } from "../mvcc/query.ts";
import { prefixQuotaChangeCodec } from "../prefix-quotas.ts";
import { FIXED_RULES } from "../rules.ts";
import { isLargeTxn } from "./validate-txn.ts";
import {
  type CommandProblem,
  allowsIdempotencyKey,
  allowsAuthInfo,
  validateAuthInfo,
  validateIdempotent,
  validateCommand,
} from "./validate.ts";
import type { LeaseId } from "../mvcc/version.ts";

export type {
  Command,
  Delete,
  IdempotentCommand,
  PlainCommand,
  Put,
  Quota,
} from "./command-types.ts";

export const IDEMPOTENCY_KEY_MAX = FIXED_RULES.idempotencyKeyMax;
/** The maximum number of lease ids in one command. */
export const LEASES_MAX = FIXED_RULES.commandLeasesMax;

const HAS_LEASE = 2;
const OPS = [
  "put",
  "delete",
  "compact",
  "txn",
  "grant",
  "renew",
  "revoke",
  "expire",
  "clock",
  "once",
  "bump",
  "quota",
  "format",
  "as",
  "auth",
  "import",
  "alarm",
  "time",
  "prefixQuota",
] as const satisfies readonly Command["type"][];
/** An estimate of a command's or an author's encoded size, excluding key and value. */
const SMALL_BYTES = 48;
/** Encoded commands are short-lived: most are needed only until the log has copied them. */
const pool = new BytePool(256 * 1024);

/** Estimates the encoded size, so that the writer rarely has to grow. */
function estimateLength(command: Command): number {
  if (command.type === "as" || command.type === "once") {
    return SMALL_BYTES + estimateLength(command.command);
  }
  return command.type === "put" || command.type === "txn" ? lengthOf(command) : SMALL_BYTES;
}

function lengthOf(part: Put | Operation | Compare): number {
  if ("compares" in part) {
    let length = SMALL_BYTES;
    for (const each of part.compares) length += lengthOf(each);
    for (const each of part.success) length += lengthOf(each);
    for (const each of part.failure) length += lengthOf(each);
    return length;
  }
  return SMALL_BYTES + part.key.length + ("value" in part ? part.value.length : 0);
}

/** Validates and encodes a command that the node created. An invalid command is a bug. */
export function encodeCommand(command: Command): Uint8Array {
  const problem = validateCommand(command);
  if (problem !== null) throw new AssertionError(`invalid command: ${problem.message}`);
  return encodeValidatedCommand(command);
}

/** Encodes a command that has already passed `validateCommand`. */
export function encodeValidatedCommand(command: Command): Uint8Array {
  const out = new CommandWriter(pool.take(estimateLength(command)));
  out.u8(0); // A placeholder for the format byte, which is known only after encoding.
  out.u8(OPS.indexOf(command.type) + 1);
  encodeFields(out, command);
  const bytes = out.finish();
  bytes[0] = out.format;
  return bytes;
}

function encodeFields(out: CommandWriter, command: Command): void {
  switch (command.type) {
    case "put":
      encodeChange(out, command);
      return encodeValue(out, command.value);
    case "delete":
      return encodeChange(out, command);
    case "compact":
    case "bump":
      return out.varint(command.revision);
    case "txn":
      if (isLargeTxn(command)) out.requireFormat(FORMAT_3);
      return encodeTxn(out, command);
    case "grant":
      out.lease(command.id);
      return out.varint(command.ttlMs);
    case "renew":
    case "expire":
      out.varint(command.ids.length);
      for (const id of command.ids) out.lease(id);
      return;
    case "revoke":
      return out.lease(command.id);
    case "clock":
      return;
    case "time":
      out.requireFormat(FORMAT_4);
      return out.varint(command.unixMs);
    case "quota":
      if (command.keepsHistory) out.requireFormat();
      if (command.isInherited) out.requireFormat(FORMAT_3);
      if (command.countsLikeEtcd) out.requireFormat(FORMAT_4);
      return encodeQuota(out, command);
    case "once":
      out.sizedString(command.key);
      return encodeInner(out, command.command);
    case "format":
      // Marks the command with the new format, so that older nodes stop instead of misapplying it.
      out.requireFormat(Math.max(2, command.format));
      out.varint(command.format);
      return encodeClusterIds(out, command.clusterIds ?? null);
    case "auth":
      return encodeAuth(out, command.change);
    case "import":
      out.requireFormat(FORMAT_3);
      return importCodec.encode(out, command);
    case "alarm":
      out.requireFormat(command.kind === "import" ? FORMAT_4 : FORMAT_3);
      return alarmChangeCodec.encode(out, command);
    case "prefixQuota":
      out.requireFormat(command.change.type === "deleteOne" ? FORMAT_5 : FORMAT_4);
      return prefixQuotaChangeCodec.encode(out, command.change);
    case "as":
      encodeAuthor(out, command.author);
      return encodeInner(out, command.command);
    default:
      unreachable(command);
  }
}

function encodeAuth(out: CommandWriter, change: AuthChange): void {
  const isFromEtcd = "passwordHash" in change && isOnlyBcrypt(change.passwordHash);
  out.requireFormat(isFromEtcd || change.type === "addBcrypt" ? FORMAT_3 : 2);
  if (change.type === "etcdGrant") out.requireFormat(FORMAT_5);
  changeCodec.encode(out, change);
}

function encodeAuthor(out: CommandWriter, author: AuthenticatedCommand["author"]): void {
  out.requireFormat();
  out.sizedString(author.user);
  out.varint(author.authRevision);
  out.sizedString(author.token ?? "");
}

/** Encodes a wrapped command, and raises the outer command's format to match. */
function encodeInner(out: CommandWriter, command: PlainCommand | IdempotentCommand): void {
  const bytes = encodeValidatedCommand(command);
  out.requireFormat(formatOf(bytes));
  out.bytes(bytes);
}

function encodeChange(
  out: CommandWriter,
  {
    key,
    conditions,
    returnPrevious,
    value,
    lease = NO_LEASE,
  }: Change & Partial<Pick<Put, "value" | "lease">>,
): void {
  const hasLease = lease.kind !== "none";
  const valueStays = value === "keep";
  out.u8(
    (returnPrevious ? RETURN_PREVIOUS : 0) |
      (hasLease ? HAS_LEASE : 0) |
      (valueStays ? KEEP_VALUE : 0),
  );
  if (hasLease) encodeLease(out, lease);
  encodeConditions(out, conditions);
  out.sizedString(key);
}

/**
 * Decodes a command, whose values share memory with `bytes`. Throws NewerFormatError for anything
 * unknown, and MalformedError if the bytes are truncated, too long or out of range.
 */
export function decodeCommand(bytes: Uint8Array): Command {
  const source = new ByteReader(bytes);
  const type = decodeOp(source);
  const command = type === "as" ? { type, ...decodeAs(source) } : decodePlainOrOnce(type, source);
  source.end();
  return command;
}

/** Validates and returns a command that a peer has forwarded for the log. Throws MalformedError. */
export function validateForwardedCommand(bytes: Uint8Array): Command {
  const command = decodeCommand(bytes);
  mustPass(validateCommand(command));
  return command;
}

/** Reads only the type of a command; for `as`, that of the inner one. Throws MalformedError. */
export function decodeType(bytes: Uint8Array): Command["type"] {
  const source = new ByteReader(bytes);
  const type = decodeOp(source);
  if (type !== "as") return type;
  decodeAuthor(source);
  return decodeOp(source);
}

function decodePlainOrOnce(
  type: (PlainCommand | IdempotentCommand)["type"],
  source: ByteReader,
): PlainCommand | IdempotentCommand {
  return type === "once" ? { type, ...decodeOnce(source) } : decodePlain(type, source);
}

function decodeOp(source: ByteReader): Command["type"] {
  const format = source.u8();
  if (format > FORMAT) throw new NewerFormatError(`a command of format ${format}`);
  if (format === 0) throw new MalformedError("a command of no format");
  const code = source.u8();
  const type = OPS[code - 1];
  if (code > OPS.length) throw new NewerFormatError(`a command of op ${code}`);
  if (type === undefined) throw new MalformedError(`unknown op ${code}`);
  return type;
}

function decodePlain(type: PlainCommand["type"], source: ByteReader): PlainCommand {
  switch (type) {
    case "put":
      return decodePut(source);
    case "delete":
      return { type, ...decodeChange(source, decodeFlags(source, RETURN_PREVIOUS)) };
    case "compact":
    case "bump":
      return { type, revision: source.varint() };
    case "txn": {
      const { compares, success, failure } = decodeTxn(source);
      return { type, compares, success, failure };
    }
    case "grant":
      return { type, id: source.varint64(), ttlMs: source.varint() };
    case "renew":
    case "expire":
      return { type, ids: decodeIds(source) };
    case "revoke":
      return { type, id: source.varint64() };
    case "clock":
      return { type };
    case "time":
      return { type, unixMs: source.varint() };
    case "quota":
      return { type, ...decodeQuota(source) };
    case "format":
      return decodeFormat(source);
    case "auth":
      return { type, change: changeCodec.decode(source) };
    case "import":
      return decodeImport(source);
    case "alarm":
      return { type, ...alarmChangeCodec.decode(source) };
    case "prefixQuota":
      return { type, change: prefixQuotaChangeCodec.decode(source) };
    default:
      return unreachable(type);
  }
}

function decodeImport(source: ByteReader): PlainCommand {
  const command = importCodec.decode(source);
  const problem = validateImport(command);
  if (problem !== null) throw new MalformedError(problem);
  return { type: "import", ...command };
}

function decodeFormat(source: ByteReader): PlainCommand {
  const format = source.varint();
  if (format > FORMAT) throw new NewerFormatError(`a command of format ${format}`);
  const clusterIds = decodeClusterIds(source, format);
  return { type: "format", format, ...(clusterIds !== null && { clusterIds }) };
}

export function encodeQuota(out: ByteWriter, quota: Quota): void {
  const { bytes, isDiskLow, keepsHistory, isInherited, countsLikeEtcd } = quota;
  out.varint(bytes);
  out.u8(
    (isDiskLow ? 1 : 0) | (keepsHistory ? 2 : 0) | (isInherited ? 4 : 0) | (countsLikeEtcd ? 8 : 0),
  );
}

export function decodeQuota(source: ByteReader): Quota {
  const [bytes, flags] = [source.varint(), source.u8()];
  if (flags > 15) throw new NewerFormatError(`a quota of flags ${flags}`);
  return {
    bytes,
    isDiskLow: (flags & 1) !== 0,
    ...((flags & 2) !== 0 && { keepsHistory: true }),
    ...((flags & 4) !== 0 && { isInherited: true }),
    ...((flags & 8) !== 0 && { countsLikeEtcd: true }),
  };
}

function decodeIds(source: ByteReader): LeaseId[] {
  const count = source.varint();
  if (count > LEASES_MAX) throw new MalformedError(`${count} leases in one command`);
  return Array.from({ length: count }, () => source.varint64());
}

function decodeOnce(source: ByteReader): Omit<IdempotentCommand, "type"> {
  const key = source.sizedString();
  const type = decodeOp(source);
  // Check before decoding, because unbounded nesting would overflow the stack.
  if (!allowsIdempotencyKey(type)) throw new MalformedError(`once of ${type}`);
  const once = { key, command: decodePlain(type, source) };
  mustPass(validateIdempotent(once));
  return once;
}

function decodeAuthor(source: ByteReader): AuthenticatedCommand["author"] {
  const [user, authRevision, token] = [source.sizedString(), source.varint(), source.sizedString()];
  mustPass(validateAuthInfo({ user, authRevision }));
  return { user, authRevision, ...(token !== "" && { token }) };
}

function decodeAs(source: ByteReader): Omit<AuthenticatedCommand, "type"> {
  const author = decodeAuthor(source);
  const type = decodeOp(source);
  if (!allowsAuthInfo(type)) throw new MalformedError(`${type} with an author`);
  return { author, command: decodePlainOrOnce(type, source) };
}

function mustPass(problem: CommandProblem | null): void {
  if (problem !== null) throw new MalformedError(problem.message);
}

function decodePut(source: ByteReader): Put {
  const flags = decodeFlags(source, RETURN_PREVIOUS | HAS_LEASE | KEEP_VALUE);
  const lease = (flags & HAS_LEASE) === 0 ? null : decodeLease(source);
  if (lease?.kind === "none") throw new MalformedError("a put has the lease flag, but no lease");
  const { key, conditions, returnPrevious } = decodeChange(source, flags);
  const value = decodeValue(source, flags);
  // Object spread would double the decoding time.
  if (lease === null) return { type: "put", key, conditions, returnPrevious, value };
  return { type: "put", key, conditions, returnPrevious, value, lease };
}

function decodeChange(source: ByteReader, flags: number): Change {
  const conditions = decodeConditions(source);
  const returnPrevious = (flags & RETURN_PREVIOUS) !== 0;
  return { key: decodeKey(source), conditions, returnPrevious };
}

/** Throws AssertionError for invalid bytes, because no node may skip a committed command. */
export function decodeCommitted(bytes: Uint8Array): Command {
  try {
    return decodeCommand(bytes);
  } catch (cause) {
    if (!(cause instanceof MalformedError)) throw cause;
    throw new AssertionError(`a committed command cannot be read: ${cause.message}`, { cause });
  }
}
