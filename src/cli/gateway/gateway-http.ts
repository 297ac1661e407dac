/**
 * Sends HTTP requests to etcd's JSON gateway. Unlike the client of the HTTP API, it waits for a
 * connection that opens slowly.
 */
import type { Socket } from "node:net";
import type { buildConnector } from "undici";
import { racingConnector } from "../../client/transport/address-race.ts";
import type { Endpoint } from "../../client/transport/endpoint.ts";
import {
  HttpClient,
  type HttpRequest,
  type UncheckedResponse,
} from "../../client/transport/http-client.ts";
import { secureContextOf, type TlsOptions } from "../../client/transport/tls-options.ts";
import { createConnector } from "../../client/transport/undici.ts";

/** This allows for a first name server that does not respond. */
const CONNECT_TIMEOUT_MS = 10_000;

export class GatewayHttp {
  readonly #http: HttpClient;
  /** The connections whose TCP or TLS handshake has not finished. */
  readonly #opening = new Set<Socket>();
  /** The number of requests that wait for the headers of their response. */
  #waiting = 0;

  /** Throws TypeError if the TLS options are invalid. */
  constructor(tls: TlsOptions) {
    this.#http = new HttpClient({}, 0, { connector: this.#connectorFor(tls) });
  }

  /** Like `HttpClient.openUnchecked`, but the signal also ends the wait for a connection. */
  async open(
    endpoint: Endpoint,
    request: HttpRequest,
    signal: AbortSignal,
  ): Promise<UncheckedResponse> {
    signal.throwIfAborted();
    const { promise: aborted, reject } = Promise.withResolvers<never>();
    const onAbort = (): void => reject(signal.reason);
    signal.addEventListener("abort", onAbort);
    this.#waiting += 1;
    try {
      return await Promise.race([this.#http.openUnchecked(endpoint, request, signal), aborted]);
    } finally {
      signal.removeEventListener("abort", onAbort);
      this.#waiting -= 1;
      if (this.#waiting === 0) this.#abandonHandshakes();
    }
  }

  /** A handshake that no request needs would keep the process alive until it times out. */
  #abandonHandshakes(): void {
    for (const socket of this.#opening) socket.destroy(new Error("the request was aborted"));
  }

  #connectorFor(tls: TlsOptions): buildConnector.connector {
    const secureContext = secureContextOf(tls);
    const connect = racingConnector(createConnector, {
      timeout: CONNECT_TIMEOUT_MS,
      allowH2: false,
      ...(secureContext !== null && { secureContext }),
    });
    return (options, done) => {
      const socket = connect(options, (...result) => {
        this.#opening.delete(socket);
        done(...result);
      });
      this.#opening.add(socket);
    };
  }
}
