/**
 * Unknown options and fields are ignored, because programs pass larger objects. These names are
 * refused instead: ignoring one would drop a condition, a limit or an expiry. Most are the names of
 * the HTTP API.
 */
import type { RefusedNames } from "./arguments.ts";

type Advice = Readonly<Record<string, string>>;

function refusing(...parts: readonly Advice[]): RefusedNames {
  return new Map(parts.flatMap((part) => Object.entries(part)));
}

/** Gives the same advice for each name. */
function allTo(advice: string, names: readonly string[]): Advice {
  return Object.fromEntries(names.map((name) => [name, advice]));
}

const HTTP_CONDITIONS: Advice = {
  ...allTo("ifVersion", ["version", "ifNoneMatch", "if-none-match", "If-None-Match"]),
  ...allTo("ifRevision", ["mod_revision", "modRevision", "ifMatch", "if-match", "If-Match"]),
};
const HTTP_TTL: Advice = allTo("ttlMs", ["ttl", "ttl_ms"]);
const HTTP_LIFE: Advice = { ...HTTP_TTL, keep_ttl: "keepTtl" };
const HTTP_ENCODING: Advice = { key_encoding: "keyEncoding" };

const USE_TXN = "the compare list of txn";
const TXN_CONDITIONS = allTo(USE_TXN, ["compare", "createRevision", "create_revision"]);
const CONDITION_NAMES = ["ifVersion", "ifRevision", ...Object.keys(HTTP_CONDITIONS)];
const LIFE_NAMES = ["ttlMs", "lease", ...Object.keys(HTTP_TTL)];
const NO_CONDITIONS = { ...TXN_CONDITIONS, ...allTo(USE_TXN, CONDITION_NAMES) };
const NO_RANGE = allTo("deletePrefix, or delete for each key", ["key", "start", "end"]);
const NO_LIFE = allTo("a put to set an expiry", LIFE_NAMES);

export const REFUSED_OPTIONS = {
  read: refusing({ min_revision: "minRevision", max_stale: "maxStaleMs" }),
  put: refusing(HTTP_CONDITIONS, TXN_CONDITIONS, HTTP_LIFE),
  delete: refusing(HTTP_CONDITIONS, TXN_CONDITIONS),
  deletePrefix: refusing(NO_CONDITIONS, NO_RANGE),
  deleteAll: refusing(NO_CONDITIONS, NO_RANGE, { prefix: "deletePrefix" }),
  increment: refusing(NO_CONDITIONS, NO_LIFE),
  txn: refusing(NO_CONDITIONS),
  /** Locks, elections and tokens. */
  expiring: refusing(HTTP_TTL),
  quota: refusing(HTTP_ENCODING, {
    max_bytes: "maxBytes",
    max_keys: "maxKeys",
    each_child: "eachChild",
  }),
} as const;

export const REFUSED_TXN_FIELDS = {
  txn: refusing(allTo(USE_TXN, CONDITION_NAMES)),
  comparison: refusing(HTTP_ENCODING, {
    mod_revision: "modRevision",
    create_revision: "createRevision",
    ifVersion: "version",
    ifRevision: "modRevision",
    prefix: "one comparison for each key",
  }),
  /** The object around a `put`, a `get` or another operation. */
  operation: refusing(NO_CONDITIONS, allTo("the fields of the put", LIFE_NAMES), {
    delete_prefix: "deletePrefix",
  }),
  put: refusing(NO_CONDITIONS, HTTP_LIFE, HTTP_ENCODING),
  get: refusing(HTTP_ENCODING),
  delete: refusing(NO_CONDITIONS, HTTP_ENCODING, { prefix: "deletePrefix" }),
  deletePrefix: refusing(
    NO_CONDITIONS,
    NO_RANGE,
    allTo("delete for a single key", ["keyEncoding", "key_encoding"]),
  ),
  increment: refusing(NO_CONDITIONS, NO_LIFE, HTTP_ENCODING),
} as const;
