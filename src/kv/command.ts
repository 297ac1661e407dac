/**
 * What can be asked of the store through the log, and its bytes.
 *
 * ```
 * command    = format (u8, 1 to 3: see format.ts), op (u8), then by op:
 *   1 put      flags (u8), [lease,] conditions, key (sized), [value (sized)]
 *   2 delete   flags (u8), conditions, key (sized)
 *   3 compact  revision (varint)
 *   4 txn      txn
 *   5 grant    id (varint; 0: the next free one), ttlMs (varint)
 *   6 renew    count (varint), ids (varints)
 *   7 revoke   id (varint)
 *   8 expire   count (varint), ids (varints)
 *   9 clock    nothing: cluster time goes on
 *  10 once     idempotency key (sized), then another command, its format and op included: none of
 *              renew, expire, bump, quota, format, auth, as and once
 *  11 bump     revision (varint)
 *  12 quota    bytes (varint), flags (u8: 1: a disk is low; 2: history is kept; 4: inherited)
 *  13 format   format (varint), and from format 3 on, optionally, two cluster ids (sized)
 *  14 as       user (sized), auth revision (varint), hash of the token (sized; empty: none), then a
 *              command as of `once`, once or auth
 *  15 auth     change of users: see auth/codec.ts
 * flags      = 1: return the previous version; of a put, 2: a lease follows; 4: no value follows
 * txn, lease = see operation.ts
 * conditions = see compare.ts
 * ```
 *
 * Commands are kept in logs and read by nodes of other versions: a change of meaning needs another
 * op or format. A node refuses an unknown command, and never skips it.
 */
import { assert, unreachable } from "../lib/assert.ts";
import { BytePool, ByteReader, ByteWriter, MalformedError, NewerError } from "../lib/bytes.ts";
import type { AuthChange } from "./auth/change.ts";
import { changeCodec } from "./auth/codec.ts";
import { type Author, USER_BYTES_MAX } from "./auth/users.ts";
import { type Condition, decodeConditions, encodeConditions } from "./compare.ts";
import {
  type ClusterIds,
  CommandWriter,
  decodeClusterIds,
  encodeClusterIds,
  FORMAT,
  formatOf,
} from "./format.ts";
import type { Key } from "./key.ts";
import {
  decodeLease,
  decodeTxn,
  decodeValue,
  encodeLease,
  encodeTxn,
  encodeValue,
  type LeaseChoice,
  NO_LEASE,
  RETURN_PREVIOUS,
  type Txn,
  VALUE_STAYS,
  type ValueChoice,
} from "./operation.ts";
import { decodeFlags, decodeKey, encodeKey } from "./query.ts";
import { FIXED } from "./rules.ts";
import { validateTxn } from "./txn.ts";
import type { LeaseId } from "./version.ts";

/** A change of one key, made only if all the conditions hold. */
interface Change {
  readonly key: Key;
  /** In the order in which they are judged: the first that fails decides. */
  readonly conditions: readonly Condition[];
  /** Whether the result shall carry what the key was before. */
  readonly returnPrevious: boolean;
}

export type Put = Change & {
  readonly type: "put";
  readonly value: ValueChoice;
  /** Left out: none. */
  readonly lease?: LeaseChoice;
};
export type Delete = Change & { readonly type: "delete" };
/** What all members have room for. */
export interface Quota {
  /** Of memory, as `usedBytes` in quota.ts counts it. */
  readonly bytes: number;
  /** The disk of a member is nearly full, so nothing may be added. */
  readonly isDiskLow: boolean;
  /** History counts as used until a client compacts it, as in etcd. By default it gives way. */
  readonly keepsHistory?: true;
  /** Above the capacity of the members, for data that the cluster held before it had a quota. */
  readonly isInherited?: true;
}

/** A command without an idempotency key and an author. */
export type PlainCommand =
  | Put
  | Delete
  | (Txn & { readonly type: "txn" })
  /** Makes revisions before `revision` unreadable. */
  | { readonly type: "compact"; readonly revision: number }
  /** Makes a lease. `id` 0: the next free one. */
  | { readonly type: "grant"; readonly id: LeaseId; readonly ttlMs: number }
  /** `renew`: deadlines begin anew. `expire`: leases whose deadline has come are ended. */
  | { readonly type: "renew" | "expire"; readonly ids: readonly LeaseId[] }
  /** Ends a lease, and deletes its keys. */
  | { readonly type: "revoke"; readonly id: LeaseId }
  /** Only moves cluster time on. */
  | { readonly type: "clock" }
  /**
   * Raises the revision to at least `revision`, and compacts there. It is the first command after a
   * restore, when clients know later revisions than the state has.
   */
  | { readonly type: "bump"; readonly revision: number }
  /** How much the state may hold from now on. */
  | (Quota & { readonly type: "quota" })
  /** All members can read commands of this format: see format.ts. It never goes back. */
  | { readonly type: "format"; readonly format: number; readonly clusterIds?: ClusterIds }
  /** Changes users, roles or tokens. */
  | { readonly type: "auth"; readonly change: AuthChange };

/** Carried out once, however often it comes under this key. */
export type Once = {
  readonly type: "once";
  /** 1 to IDEMPOTENCY_KEY_MAX characters of ASCII. */
  readonly key: string;
  /** None of `renew`, `expire`, `bump`, `quota`, `format` and `auth`. */
  readonly command: PlainCommand;
};

/** A command with its author. */
export type As = {
  readonly type: "as";
  readonly author: Author;
  /** Any command that `Once` can have, a `Once`, or `auth`. */
  readonly command: PlainCommand | Once;
};

export type Command = PlainCommand | Once | As;

/** An idempotency key is no longer than that. */
export const IDEMPOTENCY_KEY_MAX = FIXED.idempotencyKeyMax;
/** Leases in one command. */
export const LEASES_MAX = FIXED.commandLeasesMax;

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
] as const satisfies readonly Command["type"][];
/** Most commands, and most authors, have fewer bytes besides key and value. */
const SMALL_BYTES = 48;
/** Most commands are needed only until the log has a copy. */
const pool = new BytePool();

/** A writer that has to grow takes longer. */
function usualLength(command: Command): number {
  if (command.type === "as" || command.type === "once") {
    return SMALL_BYTES + usualLength(command.command);
  }
  if (command.type !== "put") return SMALL_BYTES;
  const { key, value } = command;
  return SMALL_BYTES + key.length + (value === "keep" ? 0 : value.length);
}

/** The bytes of a command, whose key, value and conditions must be within their limits. */
export function encodeCommand(command: Command): Uint8Array {
  const out = new CommandWriter(pool.take(usualLength(command)));
  out.u8(0); // Replaced by the format, which is known at the end.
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
      assert(validateTxn(command) === null, "a transaction that no node would read");
      return encodeTxn(out, command);
    case "grant":
      out.lease(command.id);
      return out.varint(command.ttlMs);
    case "renew":
    case "expire":
      assert(command.ids.length <= LEASES_MAX, "too many leases in one command");
      out.varint(command.ids.length);
      for (const id of command.ids) out.lease(id);
      return;
    case "revoke":
      return out.lease(command.id);
    case "clock":
      return;
    case "quota":
      if (command.keepsHistory) out.isNew();
      if (command.isInherited) out.isNew(3);
      return encodeQuota(out, command);
    case "once":
      assert(isIdempotencyKey(command.key), "an impossible idempotency key");
      assert(mayBeOnce(command.command.type), "a command that cannot have an idempotency key");
      out.sizedString(command.key);
      return encodeInner(out, command.command);
    case "format":
      // A node that lacks the rules of this format must stop here, and not go on with its own.
      out.isNew(Math.max(2, command.format));
      out.varint(command.format);
      return encodeClusterIds(out, command.clusterIds ?? null);
    case "auth":
      out.isNew();
      return changeCodec.encode(out, command.change);
    case "as":
      assert(isUserSize(command.author.user.length), "an impossible name of a user");
      assert(mayHaveAuthor(command.command.type), "a command that cannot have an author");
      out.isNew();
      out.sizedString(command.author.user);
      out.varint(command.author.authRevision);
      out.sizedString(command.author.token ?? "");
      return encodeInner(out, command.command);
    default:
      unreachable(command);
  }
}

/** A command inside another one, whose format is at least as new. */
function encodeInner(out: CommandWriter, command: PlainCommand | Once): void {
  const bytes = encodeCommand(command);
  out.isNew(formatOf(bytes));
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
      (valueStays ? VALUE_STAYS : 0),
  );
  if (hasLease) encodeLease(out, lease);
  encodeConditions(out, conditions);
  encodeKey(out, key);
}

/**
 * Reads a command; its values share the memory of `bytes`. Throws NewerError where anything is
 * unknown, and MalformedError where it is out of bounds, missing or too much.
 */
export function decodeCommand(bytes: Uint8Array): Command {
  const source = new ByteReader(bytes);
  const type = decodeOp(source);
  const command = type === "as" ? { type, ...decodeAs(source) } : decodePlainOrOnce(type, source);
  source.end();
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
  type: (PlainCommand | Once)["type"],
  source: ByteReader,
): PlainCommand | Once {
  return type === "once" ? { type, ...decodeOnce(source) } : decodePlain(type, source);
}

function decodeOp(source: ByteReader): Command["type"] {
  const format = source.u8();
  if (format > FORMAT) throw new NewerError(`a command of format ${format}`);
  if (format === 0) throw new MalformedError("a command of no format");
  const code = source.u8();
  const type = OPS[code - 1];
  if (code > OPS.length) throw new NewerError(`a command of op ${code}`);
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
    case "txn":
      return { type, ...decodeWholeTxn(source) };
    case "grant":
      return { type, id: source.varint64(), ttlMs: source.varint() };
    case "renew":
    case "expire":
      return { type, ids: decodeIds(source) };
    case "revoke":
      return { type, id: source.varint64() };
    case "clock":
      return { type };
    case "quota":
      return { type, ...decodeQuota(source) };
    case "format":
      return decodeFormat(source);
    case "auth":
      return { type, change: changeCodec.decode(source) };
    default:
      return unreachable(type);
  }
}

function decodeFormat(source: ByteReader): PlainCommand {
  const format = source.varint();
  if (format > FORMAT) throw new NewerError(`a command of format ${format}`);
  const clusterIds = decodeClusterIds(source, format);
  return { type: "format", format, ...(clusterIds !== null && { clusterIds }) };
}

export function encodeQuota(out: ByteWriter, quota: Quota): void {
  const { bytes, isDiskLow, keepsHistory, isInherited } = quota;
  out.varint(bytes);
  out.u8((isDiskLow ? 1 : 0) | (keepsHistory ? 2 : 0) | (isInherited ? 4 : 0));
}

export function decodeQuota(source: ByteReader): Quota {
  const [bytes, flags] = [source.varint(), source.u8()];
  if (flags > 7) throw new NewerError(`a quota of flags ${flags}`);
  return {
    bytes,
    isDiskLow: (flags & 1) !== 0,
    ...((flags & 2) !== 0 && { keepsHistory: true }),
    ...((flags & 4) !== 0 && { isInherited: true }),
  };
}

function decodeWholeTxn(source: ByteReader): Txn {
  const txn = decodeTxn(source);
  const problem = validateTxn(txn);
  if (problem !== null) throw new MalformedError(problem);
  return txn;
}

function decodeIds(source: ByteReader): LeaseId[] {
  const count = source.varint();
  if (count > LEASES_MAX) throw new MalformedError(`${count} leases in one command`);
  return Array.from({ length: count }, () => source.varint64());
}

function decodeOnce(source: ByteReader): Omit<Once, "type"> {
  const key = source.sizedString();
  if (!isIdempotencyKey(key)) throw new MalformedError("an impossible idempotency key");
  const type = decodeOp(source);
  // Before it is read: one in another without end would be too deep for the stack.
  if (!mayBeOnce(type)) throw new MalformedError(`once of ${type}`);
  return { key, command: decodePlain(type, source) };
}

function decodeAuthor(source: ByteReader): As["author"] {
  const [user, authRevision, token] = [source.sizedString(), source.varint(), source.sizedString()];
  if (!isUserSize(user.length)) throw new MalformedError("an impossible name of a user");
  return { user, authRevision, ...(token !== "" && { token }) };
}

function decodeAs(source: ByteReader): Omit<As, "type"> {
  const author = decodeAuthor(source);
  const type = decodeOp(source);
  if (!mayHaveAuthor(type)) throw new MalformedError(`${type} with an author`);
  return { author, command: decodePlainOrOnce(type, source) };
}

/** Commands without an idempotency key: clients do not send them, or their result is long. */
function mayBeOnce(type: Command["type"]): type is PlainCommand["type"] {
  return !["once", "as", "renew", "expire", "bump", "quota", "format", "auth"].includes(type);
}

function mayHaveAuthor(type: Command["type"]): type is (PlainCommand | Once)["type"] {
  return type === "once" || type === "auth" || mayBeOnce(type);
}

function isUserSize(bytes: number): boolean {
  return bytes > 0 && bytes <= USER_BYTES_MAX;
}

/** Whether it can be one: 1 to 128 visible characters of ASCII. */
export function isIdempotencyKey(text: string): boolean {
  return text.length <= IDEMPOTENCY_KEY_MAX && /^[!-~]+$/.test(text);
}

function decodePut(source: ByteReader): Put {
  const flags = decodeFlags(source, RETURN_PREVIOUS | HAS_LEASE | VALUE_STAYS);
  return { type: "put", ...decodeChange(source, flags), value: decodeValue(source, flags) };
}

function decodeChange(source: ByteReader, flags: number): Change & { lease?: LeaseChoice } {
  const lease = (flags & HAS_LEASE) === 0 ? {} : { lease: decodeLease(source) };
  if (lease.lease?.kind === "none") throw new MalformedError("a lease that is none");
  const conditions = decodeConditions(source);
  const returnPrevious = (flags & RETURN_PREVIOUS) !== 0;
  return { key: decodeKey(source), conditions, returnPrevious, ...lease };
}
