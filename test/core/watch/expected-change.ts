/** Converts a stored version to the change that a watch should report. ASCII data only. */
import { byteString } from "../../../src/lib/bytes.ts";
import { isLive, keyValueOf, type Version } from "../../../src/core/kv/mvcc/version.ts";
import type { Change, EventKeyValue } from "./validate.ts";

export function expectedChange(version: Version): Change {
  const { key, modRevision: revision, prev } = version;
  const now = eventKeyValueOf(version);
  const kind = now !== null ? "put" : version.expired === true ? "expire" : "delete";
  return { kind, revision, key, now, before: prev === null ? null : eventKeyValueOf(prev) };
}

function eventKeyValueOf(version: Version): EventKeyValue | null {
  if (!isLive(version)) return null;
  const { key, value, version: number, modRevision, createRevision } = keyValueOf(version);
  const revisions = { mod_revision: modRevision, create_revision: createRevision };
  return { key, value: byteString(value), encoding: "utf8", version: number, ...revisions };
}
