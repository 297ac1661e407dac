/** Downgrades the format of a new cluster's initial state, so that earlier releases can read it. */
import { ByteReader, byteStringToBytes } from "../../../lib/bytes.ts";
import { hasAlarm } from "../alarms.ts";
import { isOnlyBcrypt } from "../auth/password-hash.ts";
import { FORMAT_3, FORMAT_4, FORMAT_5 } from "../format.ts";
import { NO_QUOTA } from "../state.ts";
import { decodeResult } from "../commands/result.ts";
import { FIXED_RULES } from "../rules.ts";
import { encodeSnapshot, type FrozenFields, type KeysView, revisionBefore } from "./writer.ts";
import { hasImportedMetadata, isLive } from "../mvcc/version.ts";

/**
 * The lowest format to downgrade to. Format 1 supports neither users nor the `bump` command that
 * follows a restore.
 */
export const DOWNGRADE_FORMAT = 2;

/**
 * Re-encodes the state in the oldest format that can represent it, or returns null if it already
 * has that format. The digest does not cover the format, and the dropped ids belong to the old
 * cluster. Different releases may restore different members, so all must decide this identically.
 */
export function downgradedChunks(
  view: KeysView,
  fields: FrozenFields,
): Iterator<Uint8Array> | null {
  if (fields.format <= DOWNGRADE_FORMAT) return null;
  const format = oldestFormatOf(view, fields);
  if (format >= fields.format) return null;
  return encodeSnapshot(view, { ...fields, format, clusterIds: null });
}

/**
 * Returns the oldest command format that can represent the state. When a format adds something to
 * the state, add a check for it here.
 */
function oldestFormatOf(view: KeysView, fields: FrozenFields): number {
  if (fields.format > FORMAT_5) return fields.format;
  if (fields.quota.countsLikeEtcd) return FORMAT_4;
  if (hasAlarm(fields.alarms, "import") || fields.times !== null) return FORMAT_4;
  if (fields.prefixQuotas.length > 0) return FORMAT_4;
  return needsFormat3(fields) || hasImportedHistory(view) ? FORMAT_3 : DOWNGRADE_FORMAT;
}

function needsFormat3({ alarms, quota, users, responses }: FrozenFields): boolean {
  // Alarms and inherited quotas require format 3.
  if (alarms.length > 0 || quota.isInherited || quota.bytes === NO_QUOTA.bytes) return true;
  if (users.some((each) => each.type === "user" && isOnlyBcrypt(each.passwordHash))) return true;
  // Format 2 counts sessions against the limits of tokens.
  if (users.filter(({ type }) => type === "token").length > FIXED_RULES.userTokensMax) return true;
  for (const response of responses.values()) {
    const result = decodeResult(new ByteReader(byteStringToBytes(response.result)));
    // Nested transactions may be deeper or longer than format 2 allows.
    if (result.ok && result.txn?.results.some(({ type }) => type === "txn")) return true;
  }
  return false;
}

/** Whether an import skipped revisions, or overrode a key's version or create revision. */
function hasImportedHistory(view: KeysView): boolean {
  let last = revisionBefore(view);
  for (const change of view.changes()) {
    if (change.modRevision > last + 1 || (isLive(change) && hasImportedMetadata(change)))
      return true;
    last = change.modRevision;
  }
  return last !== view.revision;
}
