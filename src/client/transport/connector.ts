/**
 * Opens the connections of the client. An error of the connector is the only proof that a request
 * was not sent: the same error codes also occur later, when a node may have applied the request.
 */
import type { SecureContext } from "node:tls";
import type { buildConnector } from "undici";
import { racingConnector } from "./address-race.ts";
import { createConnector } from "./undici.ts";

export type Connector = buildConnector.connector;

/** The errors are not wrapped, because undici reads their fields. */
const connectErrors = new WeakSet<object>();

export function isConnectError(error: Error): boolean {
  return connectErrors.has(error);
}

/** Returns a connector whose errors `isConnectError` recognizes. */
export function withMarkedErrors(connect: Connector): Connector {
  return (options, done) =>
    connect(options, (...result) => {
      const [error] = result;
      if (error !== null) connectErrors.add(error);
      done(...result);
    });
}

/** Has its own timer, because that of undici can fire half a second early. */
export function connectorWithTimeout(ms: number, secureContext: SecureContext | null): Connector {
  const connect = racingConnector(createConnector, {
    timeout: 0,
    allowH2: false,
    ...(secureContext !== null && { secureContext }),
  });
  return (options, done) => {
    let isOpening = true;
    const socket = connect(options, (...result) => {
      isOpening = false;
      clearTimeout(timer);
      done(...result);
    });
    const giveUp = (): void => {
      if (isOpening) socket.destroy(connectTimeoutError(ms));
    };
    // If the event loop was blocked, the end of the handshake may be waiting to be read.
    const timer = setTimeout(() => setImmediate(giveUp), ms).unref();
    return socket;
  };
}

function connectTimeoutError(ms: number): Error {
  return Object.assign(new Error(`connecting timed out after ${ms} ms`), { code: "ETIMEDOUT" });
}
