/** The constants of HTTP/2 (RFC 9113). */

export const PREFACE = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
export const FRAME_HEADER_BYTES = 9;
/** The default of SETTINGS_MAX_FRAME_SIZE. Both directions use it, so that streams interleave. */
export const FRAME_BYTES_MAX = 16_384;
/** The default size of every flow-control window. */
export const WINDOW_BYTES = 65_535;
/** The default of SETTINGS_HEADER_TABLE_SIZE. */
export const TABLE_BYTES = 4_096;
/** The largest window, and the largest stream id. */
export const UINT31_MAX = 0x7fff_ffff;

export const FrameType = {
  data: 0,
  headers: 1,
  priority: 2,
  rstStream: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;

export const Flag = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 32 } as const;

export const Setting = {
  headerTableSize: 1,
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
  maxHeaderListSize: 6,
} as const;

export const ErrorCode = {
  none: 0,
  protocol: 1,
  internal: 2,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refusedStream: 7,
  compression: 9,
  enhanceYourCalm: 11,
} as const;

export type ErrorCode = (typeof ErrorCode)[keyof typeof ErrorCode];

/** A violation of the protocol or a limit that ends the connection. */
export class ConnectionError extends Error {
  override readonly name = "ConnectionError";
  readonly code: ErrorCode;

  constructor(code: ErrorCode, message: string) {
    super(message);
    this.code = code;
  }
}

/** Throws a ConnectionError with PROTOCOL_ERROR unless `condition` holds. */
export function checkProtocol(condition: boolean, message: string): asserts condition {
  if (!condition) throw new ConnectionError(ErrorCode.protocol, message);
}

export function uint32At(bytes: Uint8Array, at: number): number {
  const low = ((bytes[at + 1] ?? 0) << 16) | ((bytes[at + 2] ?? 0) << 8) | (bytes[at + 3] ?? 0);
  return (bytes[at] ?? 0) * 0x100_0000 + low;
}

/** Stream ids and window increments follow a reserved bit. */
export function uint31At(bytes: Uint8Array, at: number): number {
  return uint32At(bytes, at) & UINT31_MAX;
}
