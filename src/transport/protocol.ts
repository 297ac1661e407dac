/** The version, streams and limits of the peer protocol. */
import { ENTRY_DATA_BYTES_MAX } from "../raft/entry.ts";

/** A node refuses requests of any other version. */
export const PROTOCOL_VERSION = "1";

export const MEDIA_TYPE = "application/msgpack";

export const STREAM_PATH = "/raft/v1/stream";
/** What a connection to STREAM_PATH is upgraded to. Version 0.1 has no streams. */
export const STREAM_PROTOCOL = "quorate-frames";

/** The kind of frames with Raft messages. peer-calls.ts has those of calls. */
export const MESSAGES_FRAME = 0;
/** A request for a response and nothing else. */
export const PING = 255;
/** The kinds of responses: the request was answered, or refused before it was read. */
export const ANSWERED = 0;
export const REFUSED = 1;

/**
 * The newest format of commands that a node can read. Its requests and responses have this header.
 * Version 0.1 sends it only in responses, or not at all if it reads only format 1.
 */
export const FORMAT_HEADER = "quorate-format";

export function formatIn(headers: Readonly<Record<string, string | string[] | undefined>>): number {
  const format = Number(headers[FORMAT_HEADER] ?? 1);
  return Number.isSafeInteger(format) && format > 0 ? format : 1;
}

export const KIB = 1024;
const MIB = 1024 * KIB;

/** The largest body of messages has room for one entry of the largest size. */
export const MESSAGES_BODY_BYTES_MAX = ENTRY_DATA_BYTES_MAX + 4 * MIB;
/** Limits the messages in a body, which take more memory once they are decoded. */
export const MESSAGES_COUNT_MAX = 4096;
export const FORWARD_COUNT_MAX = 4096;
export const SNAPSHOT_CHUNK_BYTES_MAX = MIB;
/** A larger call has its own connection, so that no message waits behind it. */
export const STREAMED_CALL_BYTES_MAX = 64 * KIB;
/** The largest reply is a configuration of MEMBERS_MAX members with long names and URLs. */
export const REPLY_BODY_BYTES_MAX = MIB;
