/**
 * Authenticates and admits calls. Each operation is later authorized against its keys.
 *
 * Without a leader, a Range fails after half of its deadline, and a lease keep-alive after one
 * election timeout, so that the client has time to try another node.
 */
import type { DescMethod } from "@bufbuild/protobuf";
import type { AuthInfo } from "../../core/kv/auth/users.ts";
import type { AuthRequest } from "../../service/auth/credentials.ts";
import type { Actor } from "../../service/auth/permissions.ts";
import type { Gate } from "../../service/gate.ts";
import { ServiceError } from "../../net/request/errors.ts";
import { TIMEOUT_DEFAULT_MS } from "../../net/request/limits.ts";
import type { RequestScope } from "../../net/request/scope.ts";
import { etcdError } from "./errors.ts";
import { Election } from "../proto/election_pb.ts";
import { Auth, KV, Lease, Watch } from "../proto/etcd_pb.ts";
import { Health } from "../proto/health_pb.ts";
import { Lock } from "../proto/lock_pb.ts";

/**
 * These methods ignore credentials, because etcd clients send an expired token when they request a
 * new one.
 */
const IGNORES_CREDENTIALS: ReadonlySet<DescMethod> = new Set([
  Health.method.check,
  Health.method.watch,
  Auth.method.authenticate,
]);
/**
 * These methods need no user. Each watch is authorized on creation, without affecting its stream.
 */
const ANONYMOUS: ReadonlySet<DescMethod> = new Set([Auth.method.authStatus, Watch.method.watch]);
/** These methods can block indefinitely. */
const BLOCKING: ReadonlySet<DescMethod> = new Set([Lock.method.lock, Election.method.campaign]);

/**
 * A refused message would end its stream, and etcd's Go client then gives up its watches and
 * leases. It does the same if the sign-in that precedes each of its streams is refused.
 */
function waitsForRateLimit(method: DescMethod): boolean {
  return method.methodKind === "bidi_streaming" || method === Auth.method.authenticate;
}

export class CallAccess {
  readonly #gate: Gate;

  constructor(gate: Gate) {
    this.#gate = gate;
  }

  /** Health checks are served even while this node is starting or overloaded. */
  isProbe(method: DescMethod): boolean {
    return method === Health.method.check;
  }

  /** Whether the call can stay open indefinitely, holding its request in memory. */
  isLongLived(method: DescMethod): boolean {
    return method.methodKind !== "unary" || BLOCKING.has(method);
  }

  /** Whether the call can wait for the check of a password, which may take minutes. */
  checksPassword(method: DescMethod, { credentials }: AuthRequest): boolean {
    return method === Auth.method.authenticate || credentials.password !== undefined;
  }

  /** Throws if this node has started and has no known leader. */
  requireLeader(): void {
    if (this.#gate.service?.leadership.leader === null) throw etcdError("noLeader");
  }

  /**
   * Calls `run` when this node has been without a leader for too long. Returns a cancel function.
   */
  onLeaderLoss(run: () => void): () => void {
    return this.#gate.service?.leaderLoss.whenCutOff(run) ?? (() => {});
  }

  /** Throws if this node is behind, or calls `run` when it is. Returns a cancel function. */
  requireProgress(method: DescMethod, run: () => void): () => void {
    const lag = this.#gate.service?.lag;
    // A renewal has its own timeout, and "no leader" makes etcd's Go client drop some leases.
    if (lag === undefined || method === Lease.method.leaseKeepAlive) return () => {};
    if (lag.hasReached("behind")) throw etcdError("noLeader");
    return lag.whenReached("behind", run);
  }

  /**
   * How long a request may wait for the cluster. As in etcd, a client with a later deadline gets an
   * error after 5 s and two election timeouts, and can try another node.
   */
  waitMs(method: DescMethod, timeoutMs: number): number {
    const { service } = this.#gate;
    if (service === null) return Math.min(timeoutMs, TIMEOUT_DEFAULT_MS);
    // Leave the client time to retry the read on another node.
    const isLeaderlessRead = service.leadership.leader === null && method === KV.method.range;
    const serverMs = TIMEOUT_DEFAULT_MS + 2 * service.electionMs;
    return Math.min(isLeaderlessRead ? timeoutMs / 2 : timeoutMs, serverMs);
  }

  /** Returns null if the call can start at once. Rejects with a ServiceError if it is refused. */
  admit(method: DescMethod, request: AuthRequest, scope: RequestScope): Promise<void> | null {
    const { catchingUp } = this.#gate;
    if (catchingUp !== null && method.parent !== Health) {
      return catchingUp().then(() => this.#identify(method, request, scope));
    }
    return this.#needsUser(method) ? this.#identify(method, request, scope) : null;
  }

  async #identify(method: DescMethod, request: AuthRequest, scope: RequestScope): Promise<void> {
    if (!this.#needsUser(method)) return;
    const { authenticator, permissions } = this.#gate.open();
    const author = await authenticator.identify(request, scope).catch((error: unknown) => {
      const isToken = error instanceof ServiceError && error.code === "INVALID_TOKEN";
      if (method === Watch.method.watch && isToken) return null;
      throw error;
    });
    if (ANONYMOUS.has(method)) return;
    permissions.authorize({ author, client: request.client }, "user");
  }

  get hasRateLimit(): boolean {
    return (this.#gate.service?.requestLimit ?? null) !== null;
  }

  /** Delays a request that the rate limit must not refuse. Returns null if it need not wait. */
  waitForRateLimit(
    method: DescMethod,
    request: AuthRequest,
    scope: RequestScope,
  ): Promise<void> | null {
    const limit = this.#gate.service?.requestLimit ?? null;
    if (limit === null || !waitsForRateLimit(method)) return null;
    return limit.takeInTurn(this.#actorOf(method, request), scope);
  }

  /** Charges a request to the client's rate limit. Throws if the limit refuses it. */
  chargeRateLimit(method: DescMethod, request: AuthRequest, bytes: number): void {
    const limit = this.#gate.service?.requestLimit ?? null;
    if (limit === null) return;
    const actor = this.#actorOf(method, request);
    if (waitsForRateLimit(method)) limit.addBytes(actor, bytes);
    else limit.take(actor, bytes);
  }

  /** The handler rejects expired credentials itself, so that other watches of a stream continue. */
  #actorOf(method: DescMethod, request: AuthRequest): Actor {
    return { author: this.#cachedAuthInfo(method, request) ?? null, client: request.client };
  }

  /**
   * The author of a call's next request. Throws if the credentials expired after the call began.
   */
  authInfoFor(method: DescMethod, request: AuthRequest): AuthInfo | null {
    const author = this.#cachedAuthInfo(method, request);
    if (author !== undefined) return author;
    throw new ServiceError("INVALID_TOKEN", "this token has expired or was revoked");
  }

  /**
   * Null: the caller is anonymous, or the method needs no user. Undefined: the credentials expired.
   */
  #cachedAuthInfo(method: DescMethod, request: AuthRequest): AuthInfo | null | undefined {
    return this.#needsUser(method) ? this.#gate.open().authenticator.known(request) : null;
  }

  /** A node that is starting refuses all calls anyway. */
  #needsUser(method: DescMethod): boolean {
    return this.#gate.service?.authenticator.isEnabled === true && !IGNORES_CREDENTIALS.has(method);
  }
}
