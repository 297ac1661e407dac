/**
 * Identifies the release of a peer. Only this release and the previous one may share a cluster.
 *
 * This release names itself in every request, and when it accepts a stream. The requests of 0.12.0
 * look like those of older releases, so 0.12.0 is recognized only when it accepts a stream.
 */
import about from "../../../../package.json" with { type: "json" };

export type PeerRelease = "current" | "previous" | "older";

const PREVIOUS_VERSION = "0.12.0";
const RELEASE_HEADER = "quorate-release";
/** No release before 0.12.0 sends this header. */
const PREVIOUS_RELEASE_HEADER = "quorate-write-queue";

/** The headers by which a request names this release. */
export const RELEASE_HEADERS: Readonly<Record<string, string>> = {
  [RELEASE_HEADER]: about.version,
};

/**
 * The header lines with which this release accepts a stream. Without the last six, 0.12.0 would
 * leave out parts of the protocol.
 */
export const RELEASE_HEADER_LINES: string = [
  `${RELEASE_HEADER}: ${about.version}\r\n`,
  "quorate-times: 1\r\n",
  "quorate-read-confirmation: 1\r\n",
  "quorate-reports-progress: 1\r\n",
  "quorate-resignation: 1\r\n",
  "quorate-lease-promise: 1\r\n",
  `${PREVIOUS_RELEASE_HEADER}: 1\r\n`,
].join("");

/** The remedy for a cluster in which an older release meets this one. */
const UPGRADE_ADVICE =
  `upgrade all nodes to ${PREVIOUS_VERSION} first, ` +
  `or stop all nodes and start them with ${about.version}. ` +
  'See "Upgrade from an older release" in docs/UPGRADING.md';

/** Completes a sentence about a peer of an older release. */
export const OLDER_RELEASE_TEXT: string =
  `does not run Quorate ${PREVIOUS_VERSION} or later, so it cannot share a cluster with this ` +
  `node: ${UPGRADE_ADVICE}`;

/** Completes a sentence about a server that lacks a route, which may be no peer port at all. */
export const UNKNOWN_ROUTE_TEXT: string =
  `is not a peer port of Quorate ${PREVIOUS_VERSION} or later. Check the URL. If it leads to an ` +
  `older release, ${UPGRADE_ADVICE}`;

/** Completes a sentence about this node, for the log of a peer of an older release. */
export const NEWER_RELEASE_TEXT: string =
  `runs Quorate ${about.version}, which shares a cluster only with ${PREVIOUS_VERSION} or ` +
  `later: ${UPGRADE_ADVICE}`;

type Headers = Readonly<Record<string, unknown>>;

export function isFromCurrentRelease(headers: Headers): boolean {
  return RELEASE_HEADER in headers;
}

/** Reads the release from the response to a request for a stream. */
export function releaseOfResponse(headers: Headers): PeerRelease {
  if (isFromCurrentRelease(headers)) return "current";
  return PREVIOUS_RELEASE_HEADER in headers ? "previous" : "older";
}
