/**
 * The limits and sizes that affect the result of a command. They are part of the log format,
 * because changing one would make the same log replay to a different state. So the values of a
 * released format never change, which test/core/kv/rules.test.ts checks. `apply` never reads node
 * settings: the quota and history retention arrive as commands.
 *
 * To change a rule, move it from `FIXED_RULES` to `Rules`. Set the new value in the newest format
 * if that format is unreleased, or else in a new format.
 */
import { must } from "../../lib/assert.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

/** The rules that differ between formats. */
export interface Rules {
  /** The total size of the keys and values that a transaction may return or compare. */
  readonly txnReadBytesMax: number;
  /** The number of keys that a transaction may visit. Returning 20,000 takes about 5 ms. */
  readonly txnKeysMax: number;
  /** Reads are charged for their whole range, even with a limit, and for their revision's age. */
  readonly countsWholeRanges: boolean;
  /** The memory of a cached response, besides its label and its bytes. */
  readonly responseOverheadBytes: number;
  /** The longest label of a cached response: the idempotency key, a line feed and a user name. */
  readonly responseLabelBytesMax: number;
  /** A retry of a put with a TTL matches a first attempt that was written in format 1. */
  readonly matchesOldTtl: boolean;
  /** Users, roles and tokens count against the quota. */
  readonly countsUsers: boolean;
  /** A session lasts until it expires. Otherwise a new token may replace the oldest session. */
  readonly keepsSessions: boolean;
  /** History is trimmed by weight, and keeps the deadlines of the TTLs that were cut short. */
  readonly keepsDeleted: boolean;
  /** A put needs space only for what it adds to the key, unless the history counts. */
  readonly countsNetGrowth: boolean;
}

const FORMAT_1: Rules = {
  txnReadBytesMax: 8 * MIB,
  txnKeysMax: 20_000,
  countsWholeRanges: true,
  responseOverheadBytes: 400,
  responseLabelBytesMax: 128,
  matchesOldTtl: false,
  countsUsers: false,
  keepsSessions: false,
  keepsDeleted: false,
  countsNetGrowth: false,
};

const FORMAT_2: Rules = {
  ...FORMAT_1,
  txnReadBytesMax: 2 * MIB,
  responseOverheadBytes: 250,
  responseLabelBytesMax: 128 + 1 + 256,
};

const FORMAT_3: Rules = {
  ...FORMAT_2,
  txnReadBytesMax: 16 * MIB,
  txnKeysMax: 50_000,
  countsWholeRanges: false,
  matchesOldTtl: true,
  countsUsers: true,
  keepsSessions: true,
};

const FORMAT_4: Rules = { ...FORMAT_3 };

const FORMAT_5: Rules = { ...FORMAT_4, keepsDeleted: true, countsNetGrowth: true };

const RULES = [FORMAT_1, FORMAT_2, FORMAT_3, FORMAT_4, FORMAT_5];

export function rulesOfFormat(format: number): Rules {
  return must(RULES[format - 1], "the command format has no rules");
}

/** The rules that are equal in all formats that use them. */
export const FIXED_RULES = {
  alarmsMax: 64,
  prefixQuotasMax: 1_000,
  /** The minimum duration of a `refused` alarm. See alarms.ts. */
  alarmLingerMs: 60_000,
  /** The lock of an import ends this long after its last renewal. */
  importLockMs: 20_000,
  // The size limits of a command's parts. A command that exceeds them is malformed.
  keyBytesMax: 4 * KIB,
  valueBytesMax: 8 * MIB,
  /** A larger value needs format 2. */
  format1ValueBytesMax: MIB,
  conditionsMax: 16,
  /** The limits of formats 1 and 2, for each list (with nested operations) and for nesting. */
  txnLengthMax: 128,
  txnDepthMax: 8,
  /** The limits from format 3 on, for compares and operations in all branches and for nesting. */
  largeTxnPartsMax: 16_384,
  largeTxnDepthMax: 128,
  /** The limits from format 4 on, for one list and for all parts, if a list exceeds 128. */
  longTxnLengthMax: 10_000,
  longTxnPartsMax: 30_000,
  commandLeasesMax: 10_000,
  idempotencyKeyMax: 128,
  userBytesMax: 256,

  /** With `countsWholeRanges`: how far back the reads of a transaction may go in total. */
  txnRevisionsMax: 100_000,
  /** Checking this many ranges for overlap costs as much as one key. */
  overlapsPerKey: 32,
  /** The overhead charged for each returned key, besides the key and its value. */
  readKeyBytes: 128,
  /** The longest counter: 16 digits and a sign. */
  counterBytes: 17,

  /**
   * The maximum number of leases, of revisions and of changes in one import. Applying that many
   * takes tens of milliseconds.
   */
  importPartsMax: 5_000,
  /** The greatest imported revision or version, which leaves ample room below 2^53. */
  importedNumberMax: 2 ** 52,

  /** The highest time in a `time` command: far beyond any wall clock, but still a valid Date. */
  unixMsMax: 2 ** 52,
  /** The number of logged wall clocks that are kept. Revisions of older ones have no times. */
  wallClocksMax: 4_096,

  ttlLeaseIdMin: 2 ** 52,
  /** The minimum increase of a bump, even if it was computed with a wrong clock. */
  bumpMin: 1_000_000_000,

  /** The memory of a version besides its key and value. The state hash covers it too. */
  versionBytes: 128,
  /** The memory of a lease without its keys. */
  leaseBytes: 400,
  /** The overheads of a version and a lease with `countsLikeEtcd`: their minimum in etcd. */
  etcdVersionBytes: 36,
  etcdLeaseBytes: 28,
  /** A TTL key whose value is at most this size can be renewed even when the quota is full. */
  renewedValueBytesMax: 4 * KIB,
  /**
   * An upper bound on what one command adds. With this much free space, the quota check is skipped.
   */
  plentyBytes: 32 * MIB,
  /** History and cached responses may each use this share of the unused quota. */
  freeShare: 1 / 2,
  /** History gets at least this share of the quota. */
  historyShare: 1 / 8,
  /** History is trimmed to this share of its limit, so that not every command compacts. */
  trimmedShare: 3 / 4,
  /** With `keepsDeleted`: the weight of history beyond the free space, as a share of the quota. */
  weightShare: 1 / 4,
  /** With `keepsDeleted`: history is trimmed to this share of the quota below its limit. */
  trimStepShare: 1 / 16,
  /** The tombstones of one revision that have a weight. A larger delete is stored as one range. */
  weighedTombstonesMax: 4_096,
  /**
   * With `keepsHistory`, history is still trimmed at this multiple of the quota, because lock
   * renewals bypass the quota.
   */
  keptQuotasMax: 2,
  /** Cached responses get at least this share of the quota. */
  responsesShare: 1 / 4,

  responseTtlMs: 10 * 60_000,
  responseMinMs: 60_000,
  responsesSoft: 200_000,
  responsesBytesSoft: 96 * MIB,
  responsesBytesMax: 256 * MIB,
  responseBytesMax: 6 * KIB,
  /** The evictions per command: enough to fit the largest response, and still fast. */
  responsesDroppedMax: 64,

  /** The maximum number of users, and also of roles. */
  usersMax: 10_000,
  /** The maximum number of roles per user, and also of permissions per role. */
  grantsMax: 1_000,
  /**
   * The maximum number of tokens. With `keepsSessions`, this limit and `userTokensMax` count only
   * API tokens.
   */
  tokensMax: 10_000,
  /** The limit per user, so that one user cannot exhaust `tokensMax`. */
  userTokensMax: 1_000,
  /**
   * The share of the quota that sessions may use, even when the quota is full. It is clamped to the
   * two limits below.
   */
  sessionsShare: 1 / 8,
  sessionsMin: 10_000,
  sessionsMax: 200_000,
  /** Each user may have this many sessions, even when the global limit is reached. */
  userSessionsMin: 16,
  /** The expired tokens that one command drops, which takes a few milliseconds. */
  tokensDroppedMax: 4_096,

  // The memory overhead of each object, excluding names, keys and hashes.
  userBytes: 400,
  roleBytes: 600,
  grantBytes: 80,
  permissionBytes: 200,
  tokenBytes: 300,
} as const;
