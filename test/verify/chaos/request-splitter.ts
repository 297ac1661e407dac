/** Splits the bytes of a peer connection into complete HTTP requests. */
import { FrameReader, writeFrame } from "../../../src/net/peer/wire/frames.ts";
import { ALL_CALLS } from "../../../src/net/peer/wire/peer-calls.ts";
import { MEDIA_TYPE, MESSAGES_FRAME, STREAM_PATH } from "../../../src/net/peer/wire/protocol.ts";

/** One request as it was sent. */
export interface RawRequest {
  readonly path: string;
  /** The node that sent it. */
  readonly from: string;
  readonly bytes: Buffer;
}

const END_OF_HEAD = "\r\n\r\n";

/**
 * Takes chunks in order, and calls `onRequest` for each complete request. Bodies need a
 * content-length, which peer requests have. A call on an upgraded stream is converted to the
 * equivalent POST, and Raft messages to a stream of their own.
 */
export class RequestSplitter {
  readonly #onRequest: (request: RawRequest) => void;
  #pending: Buffer = Buffer.alloc(0);
  /** Set once the connection is upgraded to a stream. */
  #stream: {
    readonly frames: FrameReader;
    /** The request that has opened the stream. */
    readonly opening: Buffer;
    readonly identity: string;
    readonly from: string;
  } | null = null;

  constructor(onRequest: (request: RawRequest) => void) {
    this.#onRequest = onRequest;
  }

  push(chunk: Buffer): void {
    if (this.#stream !== null) return this.#takeFrames(chunk);
    this.#pending = this.#pending.length === 0 ? chunk : Buffer.concat([this.#pending, chunk]);
    while (this.#takeOne());
  }

  #takeOne(): boolean {
    const headEnd = this.#pending.indexOf(END_OF_HEAD);
    if (headEnd < 0) return false;
    const head = this.#pending.toString("latin1", 0, headEnd);
    const [, path] = /^[A-Z]+ (\S+) HTTP\/1\.1/.exec(head) ?? [];
    if (path === undefined) throw new Error(`no HTTP request: ${head.slice(0, 80)}`);
    const [, length] = /^content-length: (\d+)/im.exec(head) ?? [];
    const end = headEnd + END_OF_HEAD.length + Number(length ?? 0);
    if (this.#pending.length < end) return false;
    const [, from = ""] = /^quorate-from: (\S+)/im.exec(head) ?? [];
    if (path === STREAM_PATH) {
      const identity = head.split("\r\n").filter((line) => /^(host|quorate-[a-z-]+):/i.test(line));
      const opening = Buffer.from(this.#pending.subarray(0, end));
      this.#stream = { frames: new FrameReader(), opening, identity: identity.join("\r\n"), from };
      this.#takeFrames(this.#pending.subarray(end));
      return false;
    }
    const bytes = Buffer.from(this.#pending.subarray(0, end));
    this.#onRequest({ path, from, bytes });
    this.#pending = this.#pending.subarray(end);
    return true;
  }

  #takeFrames(chunk: Buffer): void {
    if (this.#stream === null) return;
    const { frames, opening, identity, from } = this.#stream;
    for (const { kind, body } of frames.read(chunk)) {
      if (kind === MESSAGES_FRAME) {
        const parts = [opening];
        const socket = { write: (part) => parts.push(part), cork() {}, uncork() {} };
        writeFrame(socket, { kind, id: 0, body });
        this.#onRequest({ path: STREAM_PATH, from, bytes: Buffer.concat(parts) });
        continue;
      }
      const path = ALL_CALLS.find(([, { frame }]) => frame === kind)?.[1].path;
      if (path === undefined) continue;
      const about = `content-type: ${MEDIA_TYPE}\r\ncontent-length: ${body.length}`;
      const head = `POST ${path} HTTP/1.1\r\n${identity}\r\n${about}${END_OF_HEAD}`;
      this.#onRequest({ path, from, bytes: Buffer.concat([Buffer.from(head), body]) });
    }
  }
}
