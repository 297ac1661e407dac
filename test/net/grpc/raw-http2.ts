/** A frame-level HTTP/2 client, for input that client libraries cannot send. */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { until } from "../../support/until.ts";

export const Type = {
  data: 0,
  headers: 1,
  resetStream: 3,
  settings: 4,
  ping: 6,
  windowUpdate: 8,
  continuation: 9,
} as const;
export const Flag = { endStream: 1, ack: 1, endHeaders: 4 } as const;

const PREFACE = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const HEAD_BYTES = 9;

export interface Frame {
  readonly type: number;
  readonly flags?: number;
  readonly stream?: number;
  readonly payload?: Uint8Array;
}

function encodeFrame({ type, flags = 0, stream = 0, payload }: Frame): Buffer {
  const head = Buffer.alloc(HEAD_BYTES);
  head.writeUIntBE(payload?.length ?? 0, 0, 3);
  head[3] = type;
  head[4] = flags;
  head.writeUInt32BE(stream, 5);
  return payload === undefined ? head : Buffer.concat([head, payload]);
}

/** HPACK without compression: each name and value has less than 127 bytes. */
export function headerBlock(headers: Readonly<Record<string, string>>): Buffer {
  const parts = Object.entries(headers).flatMap(([name, value]) => [
    Buffer.of(0, name.length),
    Buffer.from(name),
    Buffer.of(value.length),
    Buffer.from(value),
  ]);
  return Buffer.concat(parts);
}

export function callHeaders(path: string): Buffer {
  return headerBlock({
    ":method": "POST",
    ":scheme": "http",
    ":path": path,
    ":authority": "localhost",
    "content-type": "application/grpc",
    te: "trailers",
  });
}

/** A connection that has sent the preface, and records incoming frames. */
export class RawConnection {
  readonly socket: Socket;
  readonly frames: Required<Omit<Frame, "flags">>[] = [];
  isClosed = false;
  #rest = Buffer.alloc(0);

  private constructor(socket: Socket) {
    this.socket = socket;
    socket.on("error", () => {}); // A reset also emits `close`.
    socket.on("close", () => {
      this.isClosed = true;
    });
    socket.on("data", (chunk: Buffer) => this.#read(chunk));
  }

  static async open(url: string, localAddress = "127.0.0.1"): Promise<RawConnection> {
    const { hostname: host, port } = new URL(url);
    const socket = connect({ host, port: Number(port), localAddress });
    const connection = new RawConnection(socket);
    await once(socket, "connect");
    socket.write(PREFACE);
    connection.send({ type: Type.settings });
    await until("the server's SETTINGS arrive", () => connection.frames.length > 0);
    connection.send({ type: Type.settings, flags: Flag.ack });
    return connection;
  }

  send(...frames: readonly Frame[]): boolean {
    return this.socket.write(Buffer.concat(frames.map(encodeFrame)));
  }

  /** How many streams the server has reset with this error code. */
  resets(code: number): number {
    return this.frames.filter(
      ({ type, payload }) => type === Type.resetStream && payload[3] === code,
    ).length;
  }

  #read(chunk: Buffer): void {
    this.#rest = Buffer.concat([this.#rest, chunk]);
    while (this.#rest.length >= HEAD_BYTES) {
      const end = HEAD_BYTES + this.#rest.readUIntBE(0, 3);
      if (this.#rest.length < end) return;
      const payload = this.#rest.subarray(HEAD_BYTES, end);
      const stream = this.#rest.readUInt32BE(5);
      this.frames.push({ type: this.#rest[3] ?? 0, stream, payload: Buffer.from(payload) });
      this.#rest = this.#rest.subarray(end);
    }
  }
}
