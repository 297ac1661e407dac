/**
 * Decides which releases may share a cluster. A node names its release in every request, and when
 * it accepts a stream. Releases before 0.13.0 name none.
 *
 * The newer of two nodes decides, so a node admits every later release. The newer node must
 * therefore send nothing that the oldest release that it admits cannot read.
 */
import about from "../../../../package.json" with { type: "json" };
import { isOlderVersion } from "../../../lib/version.ts";

/** The oldest release that may share a cluster with this one. */
const OLDEST_PEER_VERSION = "0.13.0";
const RELEASE_HEADER = "quorate-release";

/** The headers by which a request names this release. */
export const RELEASE_HEADERS: Readonly<Record<string, string>> = {
  [RELEASE_HEADER]: about.version,
};

/** The header line with which this release accepts a stream. */
export const RELEASE_HEADER_LINE: string = `${RELEASE_HEADER}: ${about.version}\r\n`;

/** The remedy for a cluster in which an older release meets this one. */
const UPGRADE_ADVICE =
  `upgrade all nodes to ${OLDEST_PEER_VERSION} first, ` +
  `or stop all nodes and start them with ${about.version}. ` +
  'See "Upgrade from an older release" in docs/UPGRADING.md';

/** Completes a sentence about a peer of an older release. */
export const OLDER_RELEASE_TEXT: string =
  `does not run Quorate ${OLDEST_PEER_VERSION} or later, so it cannot share a cluster with ` +
  `this node: ${UPGRADE_ADVICE}`;

/** Completes a sentence about a server that lacks a route, which may be no peer port at all. */
export const UNKNOWN_ROUTE_TEXT: string =
  `is not a peer port of Quorate ${OLDEST_PEER_VERSION} or later. Check the URL. If it leads ` +
  `to an older release, ${UPGRADE_ADVICE}`;

/** Completes a sentence about this node, for the log of a peer of an older release. */
export const NEWER_RELEASE_TEXT: string =
  `runs Quorate ${about.version}, which shares a cluster only with ${OLDEST_PEER_VERSION} or ` +
  `later: ${UPGRADE_ADVICE}`;

/** Whether a request, or the acceptance of a stream, comes from a release that is too old. */
export function isFromOlderRelease(headers: Readonly<Record<string, unknown>>): boolean {
  const version = headers[RELEASE_HEADER];
  return typeof version !== "string" || isOlderVersion(version, OLDEST_PEER_VERSION);
}
