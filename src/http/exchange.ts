/** Adapts an HTTP request to the request layer: receives its body and authenticates its user. */
import type { FastifyReply, FastifyRequest } from "fastify";
import type { AuthInfo } from "../core/kv/auth/users.ts";
import { must } from "../lib/assert.ts";
import { abortResponse, Client } from "../net/listener/client.ts";
import type { RequestHandler, RequestScope } from "../net/request/scope.ts";
import type { Gate } from "../service/gate.ts";
import { READ_BODY_BYTES_MAX } from "./body.ts";
import type { ReceiveBody } from "./body-receiver.ts";
import { type Failure, HttpError } from "./errors.ts";
import { authenticate } from "./authenticate.ts";
import { sentDeadlineOf, timeoutInHeader } from "./call.ts";
import type { Responder } from "./responses.ts";

/**
 * What a route needs before its handler runs. `service`: a serving node and an authenticated user.
 * `user`: only the user. `rpc`: the handler starts its own call in the request layer, and returns
 * the scope.
 */
export type RouteRequirement = "service" | "user" | "nothing" | "rpc";

declare module "fastify" {
  interface FastifyContextConfig {
    /** Defaults to `nothing`. */
    needs?: RouteRequirement;
  }
}

/** The settings and dependencies shared by all requests to a route. */
export interface RouteTarget {
  readonly name: string;
  readonly needs: RouteRequirement;
  readonly gate: Gate;
  readonly responder: Responder;
  readonly receiveBody: ReceiveBody;
  readonly handler: (request: FastifyRequest, reply: FastifyReply) => unknown;
}

/** The property of a Fastify request that holds its HttpExchange. */
export const EXCHANGE = "exchange";

export function exchangeOf(request: FastifyRequest): HttpExchange {
  return (request as FastifyRequest & { [EXCHANGE]: HttpExchange })[EXCHANGE];
}

export class HttpExchange implements RequestHandler {
  readonly name: string;
  readonly client: string;
  readonly isExempt: boolean;
  /** The authenticated user, or null for an anonymous client. */
  author: AuthInfo | null = null;
  /** If the request had to sign in, the end of the timeout that its client has sent. */
  sentDeadline: number | undefined = undefined;
  readonly #target: RouteTarget;
  readonly #request: FastifyRequest;
  readonly #reply: FastifyReply;
  #scope: RequestScope | null = null;

  constructor(target: RouteTarget, request: FastifyRequest, reply: FastifyReply) {
    this.name = target.name;
    this.client = Client.of(request.raw.socket).address;
    this.isExempt = target.needs === "nothing";
    this.#target = target;
    this.#request = request;
    this.#reply = reply;
    (request as FastifyRequest & { [EXCHANGE]: HttpExchange })[EXCHANGE] = this;
  }

  get scope(): RequestScope {
    return must(this.#scope, "the request has not been admitted");
  }

  admit(scope: RequestScope): Promise<unknown> | null {
    this.#scope = scope;
    const request = this.#request;
    const { method, raw, headers } = request;
    const hasBody = "content-length" in headers || "transfer-encoding" in headers;
    if (!hasBody) return this.#whenServing();
    const isRead = method === "GET" || method === "HEAD";
    if (isRead && this.#target.needs !== "service") {
      raw.resume();
      return this.#whenServing();
    }
    scope.timeoutMs = timeoutInHeader(headers) ?? scope.timeoutMs;
    // A watch would hold a large body in memory for its whole lifetime.
    const limit = isRead ? READ_BODY_BYTES_MAX : undefined;
    return this.#target.receiveBody(raw, scope, limit).then((body) => {
      request.body = body;
      return this.#whenServing();
    });
  }

  serve(): unknown {
    return this.#target.handler(this.#request, this.#reply);
  }

  isExpected(error: unknown): boolean {
    return error instanceof HttpError;
  }

  fail(error: Error): void {
    const { raw } = this.#reply;
    if (!raw.headersSent) this.#target.responder.fail(this.#request, this.#reply, error as Failure);
    else if (!raw.writableEnded) this.abort();
  }

  write(bytes: Uint8Array): void {
    const { scope } = this;
    this.#reply.raw.write(bytes, () => scope.run(() => scope.response.sent(bytes.length)));
  }

  abort(): void {
    abortResponse(this.#reply.raw);
  }

  #whenServing(): Promise<unknown> | null {
    const { needs, gate } = this.#target;
    if (needs !== "service" || gate.catchingUp === null) return this.#identify();
    return gate.catchingUp().then(() => this.#identify());
  }

  #identify(): Promise<unknown> | null {
    const { needs, gate } = this.#target;
    const service = needs === "service" ? gate.open() : gate.service;
    if (needs === "nothing" || service?.authenticator.isEnabled !== true) return null;
    this.sentDeadline = sentDeadlineOf(this.#request);
    const limits = { scope: this.scope, deadline: this.sentDeadline };
    return authenticate(service, this.#reply, limits).then((author) => (this.author = author));
  }
}
