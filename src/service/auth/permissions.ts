/**
 * Authorizes client requests and records them in the audit log, for both APIs. Commands that go
 * through the Raft log are authorized again when they are applied.
 */
import { isSamePassword } from "../../core/kv/auth/password-hash.ts";
import type { AccessRequirement, AuthInfo } from "../../core/kv/auth/users.ts";
import type { PlainCommand } from "../../core/kv/commands/command.ts";
import type { KvResult, KvStore } from "../../core/kv/store.ts";
import { type AuditLog, type AuditAction, type AuditRecord, auditActionsOf } from "../audit.ts";
import { type Call, userOf } from "../../net/request/call.ts";
import { type ErrorCode, ServiceError } from "../../net/request/errors.ts";
import { accessRefused, refusalError } from "../refusals.ts";

/** The user and address behind a request. */
export type Actor = Pick<Call, "author" | "client">;

export interface PermissionsDeps {
  readonly store: Pick<KvStore, "users" | "revision">;
  /** Null if auditing is off. */
  readonly audit: AuditLog | null;
}

export class Permissions {
  readonly #deps: PermissionsDeps;

  constructor(deps: PermissionsDeps) {
    this.#deps = deps;
  }

  /**
   * Returns the error for a denied permission, or null if this node's state grants it.
   *
   * After each change of users, this also decides whether a watch, an observer or a waiter may
   * continue. Such a call keeps its author, so it outlasts the session or JWT that it began with.
   */
  refusalOf(actor: Pick<Actor, "author">, need: AccessRequirement): ServiceError | null {
    if (actor.author === "node") return null;
    const author = this.currentUserOf(actor);
    const refusal = this.#deps.store.users.refusalOf(author, need);
    return refusal === null ? null : accessRefused(refusal, author?.user, need);
  }

  /** The user of a running call. Its sign-in remains valid if the same password is set again. */
  currentUserOf(actor: Pick<Actor, "author">): AuthInfo | null {
    const author = userOf(actor);
    const user = author && this.#deps.store.users.users.get(author.user);
    if (!user || user.authRevision <= author.authRevision) return author;
    const isSame = isSamePassword(author.passwordHash ?? null, user.passwordHash);
    return isSame ? { ...author, authRevision: user.authRevision } : author;
  }

  /** Throws a ServiceError unless this node's state grants all of the permissions. */
  authorize(actor: Actor, ...needs: readonly AccessRequirement[]): void {
    const { audit, store } = this.#deps;
    if (audit === null && !store.users.isEnabled) return;
    for (const need of needs) {
      this.#check(actor, need);
      const action = actionFor(need);
      if (action !== null) this.#record(actor, [action], "ok");
    }
  }

  /**
   * Runs an operator-only action, and records `what` and the outcome in the audit log. Rejects with
   * a ServiceError if the client is not an operator.
   */
  async operate<T>(actor: Actor, what: readonly string[], work: () => Promise<T>): Promise<T> {
    this.#deps.audit?.requireWritable();
    const actions = what.map((about) => ({ action: "operate", about }));
    try {
      const refusal = this.refusalOf(actor, "operator");
      if (refusal !== null) throw refusal;
      const result = await work();
      this.#record(actor, actions, "ok");
      return result;
    } catch (error) {
      if (error instanceof ServiceError) this.#record(actor, actions, error.code);
      throw error;
    }
  }

  /** An early check that throws for an anonymous client, and records what it has attempted. */
  requireUser(actor: Actor, attempt: () => AuditAction): void {
    this.#check(actor, "user", attempt);
  }

  /** An early check that throws unless the client is an operator. `operate` checks again. */
  requireOperator(actor: Actor): void {
    this.#check(actor, "operator");
  }

  recordSignIn(actor: Actor, result: "ok" | "WRONG_PASSWORD" | "INVALID_TOKEN"): void {
    this.#record(actor, [{ action: "sign in" }], result);
  }

  /**
   * Records a command that was already authorized and has a result. Returns null if there is
   * nothing to wait for.
   */
  recordResult(actor: Actor, command: PlainCommand, result: KvResult): Promise<void> | null {
    if (this.#deps.audit === null) return null;
    const code = result.ok ? "ok" : refusalError(result).code;
    // The store may have applied later commands by now.
    const { revision, isReplay = false } = result;
    const outcome = { result: code, revision, isReplay } as const;
    return this.#recordOutcome(actor, auditActionsOf(command, result), outcome);
  }

  /** Records a write in the audit log when its outcome is known. */
  recordWrite(actor: Actor, command: PlainCommand, written: Promise<KvResult>): Promise<KvResult> {
    return this.#deps.audit === null ? written : this.#recordWhenDone(actor, command, written);
  }

  async #recordWhenDone(
    actor: Actor,
    plain: PlainCommand,
    written: Promise<KvResult>,
  ): Promise<KvResult> {
    const actions = auditActionsOf(plain, null);
    const release = this.#deps.audit?.reserve(actions);
    try {
      const result = await written;
      await this.recordResult(actor, plain, result);
      return result;
    } catch (error) {
      if (!(error instanceof ServiceError)) throw error;
      const { revision } = this.#deps.store;
      await this.#recordOutcome(actor, actions, { result: error.code, revision });
      throw error;
    } finally {
      release?.();
    }
  }

  /** Checks one permission. Only a denial is recorded. */
  #check(actor: Actor, need: AccessRequirement, attempt = () => actionFor(need)): void {
    this.#deps.audit?.requireWritable();
    const refusal = this.refusalOf(actor, need);
    if (refusal === null) return;
    this.#record(actor, [attempt() ?? { action: "ask" }], refusal.code);
    throw refusal;
  }

  #recordOutcome(
    { author, client }: Actor,
    actions: readonly AuditAction[],
    outcome: Pick<AuditRecord, "result" | "revision" | "isReplay">,
  ): Promise<void> | null {
    const { audit } = this.#deps;
    if (audit === null || author === "node") return null;
    const user = author?.user ?? null;
    return audit.record(actions.map((action) => ({ user, client, ...action, ...outcome })));
  }

  /** Records a few actions at the current revision. The log takes those at once. */
  #record(actor: Actor, actions: readonly AuditAction[], result: "ok" | ErrorCode): void {
    void this.#recordOutcome(actor, actions, { result, revision: this.#deps.store.revision });
  }
}

/** The audit action for a permission check; null if the operation is recorded separately. */
function actionFor(need: AccessRequirement): AuditAction | null {
  if (need === "user" || need === "root") return null;
  if (need === "operator") return { action: "operate" };
  if ("user" in need) return { action: "read user", about: need.user };
  return { action: need.right, range: need };
}
