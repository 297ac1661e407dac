/** Builds synthetic changes for the tests of the checks. */
import type { Change, EventKeyValue } from "../../core/watch/validate.ts";

/** A key that was created at `revision`. */
function newKey(key: string, value: string, revision: number): EventKeyValue {
  return {
    key,
    value,
    encoding: "utf8",
    version: 1,
    mod_revision: revision,
    create_revision: revision,
  };
}

/** A put that creates the key. */
export function put(key: string, value: string, revision: number): Change {
  return { kind: "put", key, revision, now: newKey(key, value, revision), before: null };
}

/** A delete or expiry without a previous value. */
export function end(kind: "delete" | "expire", key: string, revision: number): Change {
  return { kind, key, revision, now: null, before: null };
}
