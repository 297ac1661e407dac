/** Simulates the distance between nodes with a proxy that delays both directions. */
import { connect, createServer, type Server, type Socket } from "node:net";
import { senderOf } from "../../test/support/peer-proxy.ts";

const HOST = "127.0.0.1";

/**
 * The current round trip of a connection. The sender is null until a request has named it. The
 * result must never fall, or later bytes would overtake earlier ones.
 */
export type RoundTripMs = (sender: string | null) => number;

/** Forwards connections from one loopback port to another. */
export function delayingProxy(from: number, to: number, roundTripMs: RoundTripMs): Server {
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: HOST, port: to, noDelay: true });
    let sender: string | null = null;
    near.on("data", (bytes: Buffer) => {
      sender ??= senderOf(bytes);
    });
    const delayMs = () => roundTripMs(sender) / 2;
    forward(near, far, delayMs);
    forward(far, near, delayMs);
  });
  return server.listen(from, HOST);
}

/** Timers with the same delay fire in order, so the bytes keep theirs. */
function forward(source: Socket, target: Socket, delayMs: () => number): void {
  source.on("data", (bytes) => {
    // Even a timer of 0 ms would add a millisecond.
    if (delayMs() === 0) target.write(bytes);
    else setTimeout(() => target.write(bytes), delayMs());
  });
  source.on("close", () => setTimeout(() => target.destroy(), delayMs()));
  // A node that stops resets its connections. `close` follows.
  source.on("error", () => {});
}
