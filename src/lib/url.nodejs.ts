/** Reads and checks the URLs of nodes. */

/**
 * Normalizes an HTTP URL and strips trailing slashes, so that URLs can be compared as strings.
 * Returns null if the URL is invalid, or has credentials, a query or a fragment.
 */
export function normalizeUrl(text: string): string | null {
  const url = URL.parse(text);
  if (url === null || !/^https?:$/.test(url.protocol)) return null;
  const whole = url.origin + url.pathname;
  return url.href === whole ? whole.replace(/\/+$/, "") : null;
}

/** Like `normalizeUrl`, but also returns null if the URL has a path. */
export function normalizeOrigin(text: string): string | null {
  const url = normalizeUrl(text);
  return url !== null && URL.parse(url)?.origin === url ? url : null;
}

/** URL.parse ignores spaces and line breaks, which must not end up in headers. */
const VISIBLE = /^[\x21-\x7e]+$/;

/** Enough for any host name. The length is limited because member URLs are stored in the log. */
export const PEER_URL_CHARS_MAX = 300;

/** A peer URL has no path. */
export function isPeerUrl(url: string): boolean {
  return VISIBLE.test(url) && normalizeOrigin(url) !== null;
}

/** A client URL can have a path, as the node can be behind a proxy. */
export function isClientUrl(url: string): boolean {
  return VISIBLE.test(url) && normalizeUrl(url) !== null;
}
