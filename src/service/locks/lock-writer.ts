/** Performs the writes and permission checks of one lock request, on behalf of its client. */
import type { AccessRequirement } from "../../core/kv/auth/users.ts";
import type { IdempotentCommand, PlainCommand } from "../../core/kv/commands/command.ts";
import type { Compare } from "../../core/kv/commands/compare.ts";
import type { Operation } from "../../core/kv/commands/operation.ts";
import type { SuccessResult, KvResult } from "../../core/kv/commands/result.ts";
import { prefixRange } from "../../core/kv/mvcc/query.ts";
import type { Clock, Millis } from "../../lib/clock.ts";
import type { Call } from "../../net/request/call.ts";
import { ServiceError } from "../../net/request/errors.ts";
import type { Actor, Permissions } from "../auth/permissions.ts";
import { refusalError } from "../refusals.ts";
import type { TermLimit, Writer } from "../writes.ts";
import { lockPrefix } from "./layout.ts";

export interface LockWriterDeps {
  readonly permissions: Permissions;
  readonly clock: Clock;
  readonly writer: Pick<Writer, "propose">;
}

export class LockWriter {
  readonly #deps: LockWriterDeps;
  #actor: Actor & TermLimit;
  /** The timeout applies to each step separately, because waiting for the lock does not count. */
  readonly #timeoutMs: number;

  constructor(deps: LockWriterDeps, { author, client, deadline, term }: Call & TermLimit) {
    this.#deps = deps;
    this.#actor = { author, client, term };
    this.#timeoutMs = deadline - deps.clock.now();
  }

  /** The deadline of a step that starts now. */
  deadline(): Millis {
    return (this.#deps.clock.now() + this.#timeoutMs) as Millis;
  }

  write(command: PlainCommand | IdempotentCommand): Promise<KvResult> {
    return this.#deps.writer.propose(command, this.#actor, this.deadline());
  }

  /** Runs the operation if the comparison succeeds. Returns its revision, or else null. */
  async guarded(compare: Compare, operation: Operation): Promise<number | null> {
    const txn = { type: "txn", compares: [compare], success: [operation], failure: [] } as const;
    const result = await this.write(txn);
    return result.ok && result.txn?.succeeded === true ? result.revision : null;
  }

  /** Applies the command, unless one with this idempotency key was applied before. */
  async once(key: string, command: PlainCommand): Promise<SuccessResult> {
    const result = await this.write({ type: "once", key, command });
    if (result.ok) return result;
    if (result.code !== "TXN_TOO_LARGE") throw refusalError(result);
    throw new ServiceError("OVERLOADED", "this lock has too many waiters to read");
  }

  /** Requires read permission, because every lock response reveals the holder. */
  authorizeRead(name: string): void {
    this.#deps.permissions.authorize(this.#actor, readRequirement(name));
  }

  /** Returns why a waiter for this lock may not continue, or null. */
  waitRefusal(name: string): ServiceError | null {
    return this.#deps.permissions.refusalOf(this.#actor, readRequirement(name));
  }

  actAs(author: Call["author"]): void {
    this.#actor = { ...this.#actor, author };
  }
}

export function readRequirement(name: string): AccessRequirement {
  return { ...prefixRange(lockPrefix(name)), right: "read" };
}
