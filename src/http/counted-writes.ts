/** Counts the bytes written to a response until the client has read them, or is gone. */
import type { ServerResponse } from "node:http";
import { type ClientMemory, Holding } from "../request/memory.ts";
import { Client } from "../net/client.ts";

export class CountedWrites {
  readonly #response: ServerResponse;
  readonly #holding: Holding;

  constructor(memory: ClientMemory, response: ServerResponse) {
    const { socket } = response.req;
    const client = Client.of(socket);
    const holding = new Holding(memory, client, () => socket.destroy());
    this.#response = response;
    this.#holding = holding;
    // Only the next response of a connection gets `close` when the connection closes.
    const stopListening = client.whenGone(() => holding.end());
    response.once("close", () => {
      stopListening();
      holding.end();
    });
  }

  /** Counts the data from which the rest of the response is made, until the response ends. */
  keep(bytes: number): void {
    this.#holding.add({ length: bytes });
  }

  /** Returns whether the client can take more now. If not, wait for `drain` of the response. */
  write(body: string | Uint8Array): boolean {
    // Node would keep its own copy of a text that waits, and nothing would count it.
    const bytes = typeof body === "string" ? Buffer.from(body) : body;
    return this.#response.write(bytes, this.#holding.add(bytes));
  }
}
