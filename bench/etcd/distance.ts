/** Simulates the distance between nodes with a proxy that delays both directions. */
import { connect, createServer, type Server, type Socket } from "node:net";

const HOST = "127.0.0.1";

/** Forwards connections from one loopback port to another. */
export function delayingProxy(from: number, to: number, roundTripMs: number): Server {
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: HOST, port: to, noDelay: true });
    forward(near, far, roundTripMs / 2);
    forward(far, near, roundTripMs / 2);
  });
  return server.listen(from, HOST);
}

/** Timers with the same delay fire in order, so the bytes keep theirs. */
function forward(source: Socket, target: Socket, delayMs: number): void {
  source.on("data", (bytes) => setTimeout(() => target.write(bytes), delayMs));
  source.on("close", () => setTimeout(() => target.destroy(), delayMs));
  // A node that stops resets its connections. `close` follows.
  source.on("error", () => {});
}
