/**
 * Sends one request through undici with a deadline, and reports after a failure whether any byte
 * was written to a socket.
 *
 * undici's own `request` does not say whether a failed request was still waiting for a connection,
 * or may have reached the peer.
 */
import type { IncomingHttpHeaders } from "node:http";
import type { Duplex } from "node:stream";
import type { Dispatcher } from "undici";

export interface Post {
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
  /**
   * The timeout includes the wait for a connection. It starts again with each part of the response,
   * and with each interim response, which reports that more of the body has arrived.
   */
  readonly timeoutMs: number;
  /** Progress does not extend the request beyond this time. Default: no limit. */
  readonly limitMs?: number | undefined;
  /** Whether to close the connection after the response. */
  readonly reset?: boolean;
}

export interface Upgrade extends Omit<Post, "body"> {
  /** The protocol to upgrade to. */
  readonly protocol: string;
}

export interface PostReply {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Uint8Array;
  /** The upgraded connection, or null if there was no upgrade. */
  readonly socket: Duplex | null;
}

/** The response was missing or incomplete. */
export class PostError extends Error {
  override readonly name = "PostError";
  /** Whether any byte of the request was written, in which case the peer may have received it. */
  readonly sent: boolean;

  constructor(cause: Error, sent: boolean) {
    super(cause.message || String(cause), { cause });
    this.sent = sent;
  }
}

/** Resolves to the response, with any status. Rejects with a PostError. Never sends twice. */
export function post(
  dispatcher: Dispatcher,
  { timeoutMs, limitMs, ...request }: Post,
): Promise<PostReply> {
  return new Promise((resolve, reject) => {
    const exchange = new Exchange(timeoutMs, { resolve, reject }, limitMs);
    const options = { method: "POST", idempotent: false, blocking: true } as const;
    dispatcher.dispatch({ ...options, ...request }, exchange);
  });
}

/** Requests a protocol upgrade. Resolves and rejects like `post`. */
export function upgrade(
  dispatcher: Dispatcher,
  { timeoutMs, protocol, path, headers }: Upgrade,
): Promise<PostReply> {
  return new Promise((resolve, reject) => {
    const exchange = new Exchange(timeoutMs, { resolve, reject });
    dispatcher.dispatch({ method: "GET", path, headers, upgrade: protocol }, exchange);
  });
}

type UpgradeParameters = Parameters<NonNullable<Dispatcher.DispatchHandler["onRequestUpgrade"]>>;

const EMPTY = new Uint8Array(0);

interface Outcome {
  resolve(reply: PostReply): void;
  reject(error: PostError): void;
}

/**
 * Handles undici's events for one request. The response, error or deadline that comes first wins.
 */
class Exchange implements Dispatcher.DispatchHandler {
  readonly #outcome: Outcome;
  readonly #deadline: NodeJS.Timeout;
  /** Until this time, progress starts the timeout again. */
  readonly #extendsUntil: number;
  readonly #chunks: Buffer[] = [];
  #controller: Dispatcher.DispatchController | null = null;
  #status = 0;
  #headers: IncomingHttpHeaders = {};
  #settled = false;

  constructor(timeoutMs: number, outcome: Outcome, limitMs = Number.POSITIVE_INFINITY) {
    this.#outcome = outcome;
    this.#extendsUntil = performance.now() + limitMs - timeoutMs;
    this.#deadline = setTimeout(() => {
      const late = new Error(`no response within ${timeoutMs} ms`);
      this.#fail(late);
      this.#controller?.abort(late);
    }, timeoutMs);
  }

  /** Called just before the first byte is written. */
  onRequestStart(controller: Dispatcher.DispatchController): void {
    // Either the deadline passed while the request waited for a connection, or undici is retrying
    // it. Throwing here withdraws the request, whereas `abort` would also close the connection.
    if (this.#settled || this.#controller !== null) throw new Error("withdrawn");
    this.#controller = controller;
  }

  onResponseStart(
    _controller: Dispatcher.DispatchController,
    status: number,
    headers: IncomingHttpHeaders,
  ): void {
    this.#onProgress();
    this.#status = status;
    this.#headers = headers;
  }

  onRequestUpgrade(...[, status, headers, socket]: UpgradeParameters): void {
    if (this.#settle()) this.#outcome.resolve({ status, headers, body: EMPTY, socket });
    else socket.destroy();
  }

  onResponseData(_controller: Dispatcher.DispatchController, chunk: Buffer): void {
    this.#onProgress();
    this.#chunks.push(chunk);
  }

  onResponseEnd(): void {
    if (!this.#settle()) return;
    const body = Buffer.concat(this.#chunks);
    const [status, headers] = [this.#status, this.#headers];
    this.#outcome.resolve({ status, headers, body, socket: null });
  }

  onResponseError(_controller: Dispatcher.DispatchController, error: Error): void {
    this.#fail(error);
  }

  #onProgress(): void {
    if (performance.now() <= this.#extendsUntil) this.#deadline.refresh();
  }

  #fail(error: Error): void {
    const sent = this.#controller !== null;
    if (this.#settle()) this.#outcome.reject(new PostError(error, sent));
  }

  #settle(): boolean {
    if (this.#settled) return false;
    this.#settled = true;
    clearTimeout(this.#deadline);
    return true;
  }
}
