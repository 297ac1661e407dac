/** Who makes a call, and whether it may begin. Each operation is judged again by its keys. */
import type { DescMethod } from "@bufbuild/protobuf";
import type { Author } from "../kv/auth/users.ts";
import { Shares } from "../lib/shares.ts";
import type { AuthRequest } from "../service/auth/credentials.ts";
import type { Gate } from "../service/gate.ts";
import { ServiceError } from "../request/errors.ts";
import type { CallContext } from "../grpc/exchange.ts";
import { Election } from "./proto/election_pb.ts";
import { Auth, Watch } from "./proto/etcd_pb.ts";
import { Health } from "./proto/health_pb.ts";
import { Lock } from "./proto/lock_pb.ts";
import { failure } from "../grpc/status.ts";

/** These ignore credentials: clients of etcd ask for a new token with one that has ended. */
const OPEN: ReadonlySet<DescMethod> = new Set([
  Health.method.check,
  Health.method.watch,
  Auth.method.authenticate,
]);
/** Anybody may begin these. A watch is judged when it is created: others of its stream go on. */
const ANONYMOUS: ReadonlySet<DescMethod> = new Set([Auth.method.authStatus, Watch.method.watch]);
/** These keep their request in memory for as long as the client likes. */
const WAITING: ReadonlySet<DescMethod> = new Set([
  Lock.method.lock,
  Election.method.campaign,
  Election.method.observe,
]);
/** The total size of waiting requests. It allows over 1 KiB for each call that a node takes. */
const WAITING_BYTES_MAX = 32 * 1024 * 1024;

interface SizedRequest extends AuthRequest {
  readonly bytes: number;
}

export class CallAccess {
  readonly #gate: Gate;
  readonly #waitingBytes = new Shares(WAITING_BYTES_MAX);

  constructor(gate: Gate) {
    this.#gate = gate;
  }

  /** Rejects with a ServiceError if the caller may not begin this call. */
  async admit(method: DescMethod, request: AuthRequest): Promise<void> {
    const { catchingUp } = this.#gate;
    // Who checks the health has little patience, and is told that this node is not ready.
    if (catchingUp !== null && method.parent !== Health) await catchingUp();
    if (!this.#needsUser(method)) return;
    const { authenticator, permissions } = this.#gate.open();
    const author = await authenticator.identify(request).catch((error: unknown) => {
      const isToken = error instanceof ServiceError && error.code === "INVALID_TOKEN";
      if (method === Watch.method.watch && isToken) return null;
      throw error;
    });
    if (ANONYMOUS.has(method)) return;
    permissions.authorize({ author, client: request.client }, "user");
  }

  /** Whether `admit` may take long, as it has to wait for the leader or check a password. */
  mayWait(method: DescMethod, request: AuthRequest): boolean {
    const { catchingUp, service } = this.#gate;
    if (catchingUp !== null) return true;
    return this.#needsUser(method) && service?.authenticator.known(request) === undefined;
  }

  /** Counts a request. Throws if the client asks too often, or keeps too much waiting. */
  take(method: DescMethod, request: SizedRequest, call: Pick<CallContext, "onClose">): void {
    const { client, bytes } = request;
    const limit = this.#gate.service?.requestLimit ?? null;
    // If the credentials have ended, the handler refuses the request: of watches, only that one.
    limit?.take({ author: this.#known(method, request) ?? null, client }, bytes);
    if (!WAITING.has(method)) return;
    if (!this.#waitingBytes.hasRoom(client, bytes)) throw failure("tooManyRequests");
    this.#waitingBytes.take(client, bytes);
    call.onClose(() => this.#waitingBytes.give(client, bytes));
  }

  /** The author of the next request of a call, whose credentials may have ended since it began. */
  authorOf(method: DescMethod, request: AuthRequest): Author | null {
    const author = this.#known(method, request);
    if (author !== undefined) return author;
    throw new ServiceError("INVALID_TOKEN", "this token has ended or was revoked");
  }

  /** Null: the caller is anonymous, or may be. Undefined: the credentials have ended. */
  #known(method: DescMethod, request: AuthRequest): Author | null | undefined {
    return this.#needsUser(method) ? this.#gate.open().authenticator.known(request) : null;
  }

  /** A node that is starting refuses all calls anyway. */
  #needsUser(method: DescMethod): boolean {
    return this.#gate.service?.authenticator.isEnabled === true && !OPEN.has(method);
  }
}
