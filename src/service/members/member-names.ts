/** Derives node ids for etcd members, whose names can be any text or still unknown. */
import { byteStringToBytes } from "../../lib/bytes.ts";
import { crc32c } from "../../lib/crc32c.ts";
import { isNodeId, type NodeId } from "../../core/raft/types.ts";

/** Leaves room in a node id for two suffixes. */
const STEM_CHARS_MAX = 96;

/** Returns the name if it is a valid node id, and otherwise a readable id derived from it. */
export function nodeIdFromName(name: string): NodeId {
  if (isNodeId(name)) return name;
  const hash = crc32c(byteStringToBytes(encodeURIComponent(name.toWellFormed())));
  return `${stemOf(name)}-${hash.toString(16).padStart(8, "0")}` as NodeId;
}

/** The id for a member that is known only by its peer URL: `10.0.0.4-5001`. */
export function nodeIdFromPeerUrl(peerUrl: string): NodeId {
  return stemOf(peerUrl.replace(/^https?:\/\//, "")) as NodeId;
}

/** The fallback id for a member whose preferred id is taken. */
export function distinctNodeId(wanted: NodeId, memberId: string): NodeId {
  return `${stemOf(wanted)}-${memberId}` as NodeId;
}

function stemOf(text: string): string {
  const stem = text.replaceAll(/[^\w.-]+/g, "-").replace(/-$/, "");
  return stem.slice(0, STEM_CHARS_MAX) || "member";
}
