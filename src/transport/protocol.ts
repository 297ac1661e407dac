/** The version, paths and limits of the peer protocol. */
import { ENTRY_DATA_BYTES_MAX } from "../raft/entry.ts";

/** A node refuses requests of any other version. */
export const PROTOCOL_VERSION = "1";

export const MEDIA_TYPE = "application/msgpack";

export const PATHS = {
  messages: "/raft/v1/messages",
  forward: "/raft/v1/forward",
  readIndex: "/raft/v1/read-index",
  hello: "/raft/v1/hello",
  snapshot: "/raft/v1/snapshot",
  members: "/raft/v1/members",
  digest: "/raft/v1/digest",
  vouch: "/raft/v1/vouch",
  stream: "/raft/v1/stream",
  report: "/raft/v1/report",
  catchUp: "/raft/v1/catch-up",
} as const;

/** What a connection to PATHS.stream is upgraded to. Version 0.1 has no streams. */
export const STREAM_PROTOCOL = "quorate-frames";

/** The kinds of requests on a stream. Other versions know them by their number. */
export const STREAMED: readonly PeerPath[] = [
  PATHS.messages,
  PATHS.forward,
  PATHS.readIndex,
  PATHS.digest,
];
/** A request for a response and nothing else. */
export const PING = 255;
/** The kinds of responses: the request was answered, or refused before it was read. */
export const ANSWERED = 0;
export const REFUSED = 1;

/**
 * The newest format of commands that a node can read. All its responses have this header, except
 * those of version 0.1, which reads format 1.
 */
export const FORMAT_HEADER = "quorate-format";

export function formatIn(headers: Readonly<Record<string, string | string[] | undefined>>): number {
  const format = Number(headers[FORMAT_HEADER] ?? 1);
  return Number.isSafeInteger(format) && format > 0 ? format : 1;
}

export type PeerPath = (typeof PATHS)[keyof typeof PATHS];

const KIB = 1024;
const MIB = 1024 * KIB;

/** The largest body of messages has room for one entry of the largest size. */
export const MESSAGES_BODY_BYTES_MAX = ENTRY_DATA_BYTES_MAX + 4 * MIB;
/** Limits the messages in a body, which take more memory once they are decoded. */
export const MESSAGES_COUNT_MAX = 4096;
export const FORWARD_BODY_BYTES_MAX = MESSAGES_BODY_BYTES_MAX;
export const FORWARD_COUNT_MAX = 4096;
export const SNAPSHOT_CHUNK_BYTES_MAX = MIB;
export const SNAPSHOT_BODY_BYTES_MAX = SNAPSHOT_CHUNK_BYTES_MAX + KIB;
/** A change can have the names and URLs of all members. */
export const MEMBERS_BODY_BYTES_MAX = 256 * KIB;
/** A larger call has its own connection, so that no message waits behind it. */
export const STREAMED_CALL_BYTES_MAX = 64 * KIB;
/** For calls that carry almost nothing. */
export const QUESTION_BODY_BYTES_MAX = KIB;
/** A question for digests has a key of up to 4 KiB. */
export const DIGEST_BODY_BYTES_MAX = 5 * KIB;
/** The largest reply is the report of a leader of MEMBERS_MAX members with long names and URLs. */
export const REPLY_BODY_BYTES_MAX = 512 * KIB;
