/** Frames as bytes, and a connection that a test drives frame by frame. */
import { Connection, type Http2Limits } from "../../../src/net/http2/connection.ts";
import { encodeFields } from "../../../src/net/http2/hpack.ts";
import { Flag, FrameType, PREFACE } from "../../../src/net/http2/protocol.ts";
import type { Stream } from "../../../src/net/http2/stream.ts";

export interface Frame {
  readonly type: number;
  readonly flags?: number;
  readonly stream?: number;
  readonly payload?: Uint8Array;
}

export type ReadFrame = Required<Frame> & { readonly payload: Buffer };

export const LIMITS: Http2Limits = {
  streamsMax: 20_000,
  headerBytesMax: 16_384,
  headersTimeoutMs: 10_000,
  stallTimeoutMs: 20_000,
  idleTimeoutMs: 60_000,
};

export function encodeFrames(frames: readonly Frame[]): Buffer {
  const parts = frames.flatMap(({ type, flags = 0, stream = 0, payload = Buffer.alloc(0) }) => {
    const header = Buffer.of(0, 0, 0, type, flags, ...words(stream));
    header.writeUIntBE(payload.length, 0, 3);
    return [header, payload];
  });
  return Buffer.concat(parts);
}

/** The complete frames in `bytes`, and the rest. */
export function decodeFrames(bytes: Buffer): { frames: ReadFrame[]; rest: Buffer } {
  const frames: ReadFrame[] = [];
  let rest = bytes;
  while (rest.length >= 9 && rest.length >= 9 + rest.readUIntBE(0, 3)) {
    const end = 9 + rest.readUIntBE(0, 3);
    const [type, flags] = [rest.readUInt8(3), rest.readUInt8(4)];
    frames.push({ type, flags, stream: rest.readUInt32BE(5), payload: rest.subarray(9, end) });
    rest = rest.subarray(end);
  }
  return { frames, rest };
}

export function words(...values: readonly number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length);
  values.forEach((value, at) => bytes.writeUInt32BE(value, 4 * at));
  return bytes;
}

export function requestBlock(more: Readonly<Record<string, string>> = {}): Uint8Array {
  const usual = { ":method": "POST", ":scheme": "http", ":path": "/", ":authority": "localhost" };
  return encodeFields(Object.entries({ ...usual, ...more }));
}

export function headers(stream: number, payload = requestBlock(), flags = 0): Frame {
  return { type: FrameType.headers, flags: Flag.endHeaders | flags, stream, payload };
}

export function data(stream: number, payload: Uint8Array, flags = 0): Frame {
  return { type: FrameType.data, flags, stream, payload };
}

export function cancel(stream: number): Frame {
  return { type: FrameType.rstStream, stream, payload: words(8) };
}

export function windowUpdate(stream: number, increment: number): Frame {
  return { type: FrameType.windowUpdate, stream, payload: words(increment) };
}

export function setting(id: number, value: number): Frame {
  return { type: FrameType.settings, payload: Buffer.of(0, id, ...words(value)) };
}

export const PING: Frame = { type: FrameType.ping, payload: Buffer.alloc(8) };
export const OK = encodeFields([[":status", "200"]]);

/** A connection after the exchange of settings. */
export class Wire {
  readonly connection: Connection;
  readonly streams: Stream[] = [];
  /** The arguments of `onOutput`. */
  readonly flushRequests: string[] = [];
  /** The first frames of the server. */
  readonly initialFrames: ReadFrame[];
  closedCount = 0;
  #now = 0;

  constructor(limits: Partial<Http2Limits> = {}, serve = (_stream: Stream) => {}, more = {}) {
    const onStream = (stream: Stream) => {
      this.streams.push(stream);
      stream.handler = { onData() {}, onEnd() {}, onClose: () => void (this.closedCount += 1) };
      serve(stream);
    };
    const host = { onStream, onOutput: (when: string) => void this.flushRequests.push(when) };
    this.connection = new Connection({ ...host, ...more }, { ...LIMITS, ...limits }, 0);
    this.connection.receive(Buffer.from(PREFACE));
    this.initialFrames = this.exchange({ type: FrameType.settings });
  }

  send(...frames: readonly Frame[]): void {
    this.connection.receive(encodeFrames(frames));
  }

  /** Opens a stream whose response has begun. */
  respond(id: number, flags: number = Flag.endStream): Stream {
    this.send(headers(id, requestBlock(), flags));
    const stream = this.streams.at(-1) as Stream;
    stream.sendHeaders(OK);
    return stream;
  }

  /** Sends these frames, and returns all output. */
  exchange(...frames: readonly Frame[]): ReadFrame[] {
    this.send(...frames);
    const writes: Buffer[] = [];
    while (this.connection.hasOutput) {
      writes.push(Buffer.concat(this.connection.takeOutput()));
      this.connection.written();
    }
    return decodeFrames(Buffer.concat(writes)).frames;
  }

  advance(seconds: number): void {
    for (let left = seconds; left > 0; left--) this.connection.tick((this.#now += 1_000));
  }
}

/** The errors in the output, such as `reset 3: 7` or `goaway 3: 11`. */
export function errorsIn(frames: readonly ReadFrame[]): string[] {
  return frames.flatMap(({ type, stream, payload }) => {
    if (type === FrameType.rstStream) return [`reset ${stream}: ${payload.readUInt32BE()}`];
    if (type !== FrameType.goAway) return [];
    return [`goaway ${payload.readUInt32BE()}: ${payload.readUInt32BE(4)}`];
  });
}
