/**
 * The rules of a released format never change. If a test here fails, do not edit its numbers: give
 * the new value to a new format, as src/core/kv/rules.ts describes.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import {
  type Command,
  decodeCommand,
  encodeCommand,
} from "../../../src/core/kv/commands/command.ts";
import { FORMAT, formatOf } from "../../../src/core/kv/format.ts";
import { FIXED_RULES, rulesOfFormat } from "../../../src/core/kv/rules.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { NewerFormatError } from "../../../src/lib/bytes.ts";
import { apply, chunksOf, key, put, restored } from "./fixtures.ts";

const MIB = 1024 * 1024;

const FORMAT_1 = {
  alarmsMax: 64,
  alarmLingerMs: 60_000,
  importLockMs: 20_000,
  keyBytesMax: 4_096,
  valueBytesMax: 8 * MIB,
  format1ValueBytesMax: MIB,
  conditionsMax: 16,
  txnLengthMax: 128,
  txnDepthMax: 8,
  commandLeasesMax: 10_000,
  idempotencyKeyMax: 128,
  userBytesMax: 256,
  txnKeysMax: 20_000,
  countsWholeRanges: true,
  txnReadBytesMax: 8 * MIB,
  txnRevisionsMax: 100_000,
  readKeyBytes: 128,
  counterBytes: 17,
  importPartsMax: 5_000,
  importedNumberMax: 2 ** 52,
  ttlLeaseIdMin: 2 ** 52,
  bumpMin: 1_000_000_000,
  versionBytes: 128,
  leaseBytes: 400,
  renewedValueBytesMax: 4_096,
  plentyBytes: 32 * MIB,
  freeShare: 0.5,
  historyShare: 0.125,
  trimmedShare: 0.75,
  keptQuotasMax: 2,
  responsesShare: 0.25,
  responseTtlMs: 600_000,
  responseMinMs: 60_000,
  responsesSoft: 200_000,
  responsesBytesSoft: 96 * MIB,
  responsesBytesMax: 256 * MIB,
  responseBytesMax: 6_144,
  responsesDroppedMax: 64,
  responseOverheadBytes: 400,
  responseLabelBytesMax: 128,
  matchesOldTtl: false,
  usersMax: 10_000,
  grantsMax: 1_000,
  tokensMax: 10_000,
  userTokensMax: 1_000,
  countsUsers: false,
  keepsSessions: false,
  keepsDeleted: false,
  countsNetGrowth: false,
  // Only formats from 3 on use these.
  overlapsPerKey: 32,
  largeTxnPartsMax: 16_384,
  largeTxnDepthMax: 128,
  // Only format 4 uses these.
  longTxnLengthMax: 10_000,
  longTxnPartsMax: 30_000,
  sessionsShare: 0.125,
  sessionsMin: 10_000,
  sessionsMax: 200_000,
  userSessionsMin: 16,
  tokensDroppedMax: 4_096,
  userBytes: 400,
  roleBytes: 600,
  grantBytes: 80,
  permissionBytes: 200,
  tokenBytes: 300,
  // Only formats from 4 on use these.
  etcdVersionBytes: 36,
  etcdLeaseBytes: 28,
  unixMsMax: 2 ** 52,
  wallClocksMax: 4_096,
  prefixQuotasMax: 1_000,
  // Only formats from 5 on use these.
  weightShare: 0.25,
  trimStepShare: 0.0625,
  weighedTombstonesMax: 4_096,
};
const FORMAT_2 = {
  ...FORMAT_1,
  txnReadBytesMax: 2 * MIB,
  responseOverheadBytes: 250,
  responseLabelBytesMax: 385,
};
const FORMAT_3 = {
  ...FORMAT_2,
  txnReadBytesMax: 16 * MIB,
  txnKeysMax: 50_000,
  countsWholeRanges: false,
  matchesOldTtl: true,
  countsUsers: true,
  keepsSessions: true,
};
const FORMAT_4 = { ...FORMAT_3 };
/** Unreleased: its values may change until it is released. */
const FORMAT_5 = { ...FORMAT_4, keepsDeleted: true, countsNetGrowth: true };

/** The numeric constants in src/core/kv outside rules.ts, by the reason why they are not rules. */
const OTHER_NUMBERS = {
  "codes in commands and digests, which the golden logs contain": [
    "commands/command.ts: HAS_LEASE",
    "digest.ts: C1 C2 C3 ADD_FIRST ADD_SECOND TWO_32 WHOLE_BYTES_MAX",
    "format.ts: BASE_FORMAT FORMAT FORMAT_3 FORMAT_4 FORMAT_5",
    "commands/operation.ts: RETURN_PREVIOUS KEEP_VALUE",
    "mvcc/query.ts: KEYS_ONLY COUNT_ONLY ORDERED BOUNDED AT_REVISION REVERSE SINGLE FROM UP_TO",
  ],
  "they change the use of memory and time, but no result": [
    "commands/command.ts: SMALL_BYTES",
    "mvcc/prefix-bounds.ts: PREFIXES_MAX",
    "mvcc/history.ts: BLOCK",
    "mvcc/number-list.ts: BLOCK",
    "mvcc/key-index.ts: WAYPOINT_INTERVAL",
    "mvcc/keyspace.ts: BULK_DELETE_THRESHOLD PAUSE_KEYS",
    "store.ts: DETACH_BATCH PURGE_PER_COMMAND",
    "mvcc/version-tree.ts: ENTRIES_MAX ENTRIES_FEW",
    "mvcc/slab-store.ts: KIB MIB FILL_MAX FILL_STEP ROUND_SHARE SHARED_BYTES_MAX SLAB_BYTES_MIN",
    "mvcc/slab-store.ts: IN_PLACE_BUFFER_BYTES_MIN UNUSED_BYTES_MIN UNUSED_RATIO_MAX",
    "mvcc/reclaimer.ts: STEP_ROWS STEP_BYTES",
    "mvcc/row-sort.ts: SLICE_ROWS BYTE_BITS SAME_KEY",
    "mvcc/rows.ts: COPIED_KEY_BYTES_MAX",
    "mvcc/version.ts: VERSION_COPY_BYTES",
  ],
  "the layout of rows in memory": [
    "mvcc/row-pages.ts: ROW_WORDS PAGE_BITS PAGE_ROWS FIRST_PAGE_ROWS KIND FREE NEXT_FREE",
    "mvcc/rows.ts: LIVE DELETED EXPIRED PREVIOUS KEY VALUE OFFSET LENGTH LEASE_HIGH LEASE_LOW",
    "mvcc/rows.ts: MOD_REVISION CREATE_REVISION VERSION TWO_32 SAFE_HIGH_WORD",
  ],
  "they are local to a node": [
    "auth/password-hash.ts: BCRYPT_COST_MAX BCRYPT_COST_MIN",
    "mvcc/range.ts: SLICE_STEPS BYTES_PER_STEP CHANGED_KEY_STEPS CHANGED_KEYS_MAX",
    "commands/result.ts: RESULT_BYTES",
    "mvcc/usage.ts: SEEK_STEPS VERSION_STEPS",
    "prefix-growth.ts: QUOTA_STEPS",
    "commands/txn-reader.ts: SEEK_STEPS",
    "commands/replay-reader.ts: RANGES_PER_STEP",
    "mvcc/retention.ts: SAMPLE_MS SAMPLES_MAX OUTSTANDING_FACTOR",
    "mvcc/large-deletes.ts: LISTED_BYTES_MIN",
    "mvcc/wall-clocks.ts: CLOCK_SKEW_MS LOOK_BACK AGREEMENT_SHARE",
    "state-hash.ts: CHECKPOINTS_MAX CHECKPOINT_INTERVAL",
  ],
};

test("the limits of every command format match the recorded values", () => {
  const all = Array.from({ length: FORMAT }, (_, at) => ({
    ...FIXED_RULES,
    ...rulesOfFormat(at + 1),
  }));
  expect(all).toEqual([FORMAT_1, FORMAT_2, FORMAT_3, FORMAT_4, FORMAT_5]);
});

test("every numeric constant outside rules.ts is listed as not affecting results", () => {
  const folder = join(import.meta.dirname, "../../../src/core/kv");
  // Snapshots have a format number of their own.
  const files = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter(
    (file) => file.endsWith(".ts") && file !== "rules.ts" && !file.startsWith("snapshot/"),
  );
  const found = files.flatMap((file) => {
    const text = readFileSync(join(folder, file), "utf8");
    const constants = text.matchAll(/^(?:export )?const (\w+)(?:: number)? = \d/gm);
    return [...constants].map(([, name]) => `${file}: ${name}`);
  });
  const known = Object.values(OTHER_NUMBERS).flatMap((lines) =>
    lines.flatMap((line) => {
      const [file, ...names] = line.split(" ");
      return names.map((name) => `${file} ${name}`);
    }),
  );
  expect(found.toSorted()).toEqual(known.toSorted());
});

const QUOTA: Command = { type: "quota", bytes: 2 ** 40, isDiskLow: false };

test.each<[string, readonly Command[], number]>([
  ["a store of the first release", [], 8],
  ["after a quota command", [QUOTA], 2],
  ["after a revision bump", [{ type: "bump", revision: 2 }], 2],
  ["format 2", [{ type: "format", format: 2 }], 2],
  ["after a quota command in format 3", [QUOTA, { type: "format", format: 3 }], 16],
])("the transaction read limit depends on the command format: %s", (_, commands, mebibytes) => {
  const first = new KvStore();
  apply(first, put("k", "x".repeat(MIB - 129)), ...commands);
  const get = {
    type: "get",
    key: key("k"),
    limit: 0,
    keysOnly: false,
    countOnly: false,
  } as const;
  const reading = (count: number): Command => {
    const success = Array.from({ length: count }, () => get);
    return { type: "txn", compares: [], success, failure: [] };
  };
  for (const store of [restored(chunksOf(first)), first]) {
    expect(apply(store, reading(mebibytes)).ok).toBe(true);
    expect(apply(store, reading(mebibytes + 1))).toMatchObject({ code: "TXN_TOO_LARGE" });
  }
});

test("a node cannot decode a command that raises the format beyond what it supports", () => {
  expect(formatOf(encodeCommand({ type: "format", format: FORMAT }))).toBe(FORMAT);
  expect(() => decodeCommand(Uint8Array.of(2, 13, FORMAT + 1))).toThrow(NewerFormatError);
});
