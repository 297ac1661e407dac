/** An echo server on the HTTP/2 state machine, which records its requests. */
import { Connection } from "../../../src/net/http2/connection.ts";
import { encodeFields } from "../../../src/net/http2/hpack.ts";
import type { Stream } from "../../../src/net/http2/stream.ts";
import { LIMITS } from "./wire.ts";

export class Echo {
  readonly connection: Connection;
  /** The fields and the body of each complete request. */
  readonly requests: string[] = [];
  /** Streams that are not closed, and writes that are not reported as sent. */
  readonly pending = new Set<unknown>();

  constructor(onOutput = () => {}) {
    this.connection = new Connection(
      { onStream: (each) => this.#serve(each), onOutput },
      LIMITS,
      0,
    );
  }

  /** Drains the output, and returns a copy. */
  output(): Buffer {
    const writes: Buffer[] = [];
    while (this.connection.hasOutput) {
      writes.push(Buffer.concat(this.connection.takeOutput()));
      this.connection.written();
    }
    return Buffer.concat(writes);
  }

  #serve(stream: Stream): void {
    const fields = stream.head.fields.map(({ name, value }) => [name, value] as const);
    const own = fields.filter(([name]) => name.startsWith("x-"));
    const settle = (what: unknown) => {
      if (!this.pending.delete(what)) throw new Error("a callback was called twice");
    };
    let body = "";
    this.pending.add(stream);
    stream.handler = {
      onData: (bytes) => {
        body += Buffer.from(bytes).toString("latin1");
        this.pending.add(bytes);
        stream.write(bytes, () => {
          settle(bytes);
          stream.openWindow();
        });
      },
      onEnd: () => {
        this.requests.push(JSON.stringify([fields, body]));
        stream.end(encodeFields([["x-length", String(body.length)]]));
      },
      onClose: () => settle(stream),
    };
    stream.sendHeaders(encodeFields([[":status", "200"], ...own]));
  }
}
