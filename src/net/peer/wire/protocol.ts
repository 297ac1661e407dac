/** The version, streams and limits of the peer protocol. */
import { ENTRY_DATA_BYTES_MAX } from "../../../core/raft/entry.ts";

/** A node refuses requests of any other version. */
export const PROTOCOL_VERSION = "1";

export const MEDIA_TYPE = "application/msgpack";

export const STREAM_PATH = "/raft/v1/stream";
/** What a connection to STREAM_PATH is upgraded to. */
export const STREAM_PROTOCOL = "quorate-frames";

/** The frame kind for Raft messages. peer-calls.ts defines the kinds for calls. */
export const MESSAGES_FRAME = 0;
/** The frame kind that only requests an empty response. */
export const PING = 255;
/** The frame kinds of responses: the request was handled, or rejected without being read. */
export const HANDLED = 0;
export const REFUSED = 1;
/** The frame kind that reports how many bytes of the stream the receiver has read. Its id is 0. */
export const PROGRESS = 2;
/**
 * A request with this value in its header `TE` gets interim responses while its body arrives. HTTP
 * proxies remove that header. That is the purpose, because nginx takes such a response for the
 * final one.
 */
export const WANTS_PROGRESS = "quorate-progress";

/** The header with the newest command format that a node can read, in requests and responses. */
export const FORMAT_HEADER = "quorate-format";

export function parseFormatHeader(
  headers: Readonly<Record<string, string | string[] | undefined>>,
): number {
  const format = Number(headers[FORMAT_HEADER] ?? 1);
  return Number.isSafeInteger(format) && format > 0 ? format : 1;
}

export const KIB = 1024;
const MIB = 1024 * KIB;

/** Fewer bytes do not count as progress, so the heartbeats of an idle cluster cause no reports. */
export const PROGRESS_BYTES_MIN = 4 * KIB;
/** Large enough for one entry of the maximum size. */
export const MESSAGES_BODY_BYTES_MAX = ENTRY_DATA_BYTES_MAX + 4 * MIB;
/** Limits the messages in a body, which take more memory once they are decoded. */
export const MESSAGES_COUNT_MAX = 4096;
export const FORWARD_COUNT_MAX = 4096;
export const SNAPSHOT_CHUNK_BYTES_MAX = MIB;
/**
 * The size limit for a call on a stream. A larger call gets its own connection, so that no Raft
 * message waits behind it.
 */
export const STREAMED_CALL_BYTES_MAX = 64 * KIB;
/** The largest reply is a configuration of MEMBERS_MAX members with long names and URLs. */
export const REPLY_BODY_BYTES_MAX = MIB;
