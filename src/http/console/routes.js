/**
 * The URL of each view, such as `#/keys?key=app/config&revision=12&view=hex`. It is a fragment, so
 * browsers do not normalize keys such as `a/../b`, and keys stay out of the logs of proxies.
 */
import { bytesOfText, hexOfByte } from "./bytes.js";

export const TABS = ["cluster", "keys", "usage", "leases", "users"];
const PARAMETERS = ["key", "prefix", "lease", "lock", "revision", "view", "select"];

/** Parses a fragment. Unknown and invalid parts are ignored. */
export function parseRoute(hash) {
  const [, tab, query = ""] = /^#\/([a-z]+)\/?(?:\?(.*))?$/s.exec(hash) ?? [];
  const given = new Map(
    query.split("&").map((part) => {
      const [name, ...value] = part.split("=");
      return [name, decode(value.join("="))];
    }),
  );
  const revision = /^[1-9]\d{0,15}$/.test(given.get("revision") ?? "") && given.get("revision");
  const key = given.get("key") || null;
  return {
    tab: TABS.includes(tab) ? tab : TABS[0],
    key,
    prefix: key === null ? (given.get("prefix") ?? "") : null,
    lease: /^\d{1,20}$/.test(given.get("lease") ?? "") ? given.get("lease") : null,
    lock: given.get("lock") || null,
    revision: revision ? Number(revision) : null,
    view: given.get("view") ?? null,
    select: given.get("select") === "none" ? "none" : null,
  };
}

export function routeToHash(route) {
  const given = PARAMETERS.filter((name) => (route[name] ?? "") !== "");
  const query = given.map((name) => `${name}=${encode(String(route[name]))}`).join("&");
  return `#/${route.tab}${query && `?${query}`}`;
}

/** The URL of a view of the Keys tab. */
export function keysHash(route) {
  return routeToHash({ ...route, tab: "keys" });
}

/** The URL of a prefix in the Usage tab. */
export function usageHash(prefix) {
  return routeToHash({ tab: "usage", prefix });
}

/** Percent-encodes a byte string, and keeps slashes readable. */
function encode(bytes) {
  return bytes.replace(/[^\w.~/:@-]/g, (byte) => `%${hexOfByte(byte).toUpperCase()}`);
}

function decode(text) {
  return bytesOfText(text).replace(/%([\da-f]{2})/gi, (_, digits) => {
    return String.fromCharCode(Number.parseInt(digits, 16));
  });
}

/** Builds an API path with a query, omitting parameters that are null or undefined. */
export function apiPath(path, parameters) {
  const given = Object.entries(parameters).filter(([, value]) => (value ?? null) !== null);
  return `${path}?${new URLSearchParams(given)}`;
}
