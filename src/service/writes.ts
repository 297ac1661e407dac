/**
 * Client writes. A write goes to the leader and into the log, and its result comes from this node's
 * own store when it applies the entry. A failed write reports whether it may have been applied. It
 * reports "not applied" only if it certainly was not and never will be.
 */
import { hasAlarm } from "../core/kv/alarms.ts";
import {
  encodeValidatedCommand,
  type IdempotentCommand,
  type PlainCommand,
} from "../core/kv/commands/command.ts";
import { BASE_FORMAT, formatOf } from "../core/kv/format.ts";
import { unmetRequirement } from "../core/kv/auth/authorize.ts";
import type { KvResult, KvStore } from "../core/kv/store.ts";
import { validateCommand } from "../core/kv/commands/validate.ts";
import type { RaftNode } from "../core/driver/node.ts";
import type { Outcome } from "../core/driver/waiters.ts";
import type { Term } from "../core/raft/types.ts";
import type { Clock, Millis } from "../lib/clock.ts";
import { PeerCallError } from "../net/peer/sending/peer-link.ts";
import { ServiceError } from "../net/request/errors.ts";
import type { ReadBarrier } from "./leader/read-barrier.ts";
import { LeaderRequest, type LeaderRequestSteps, RETRY_MS } from "./leader/leader-request.ts";
import type { LeaderWatch } from "./leader/leader-watch.ts";
import type { Traffic } from "./statistics/traffic.ts";
import type { ClientRequestStats } from "./statistics/client-request-stats.ts";
import {
  accessRefused,
  isAuthError,
  isOverPrefixQuota,
  noSpace,
  refusalError,
} from "./refusals.ts";
import type { Actor, Permissions } from "./auth/permissions.ts";
import { validateReplayedResult } from "./idempotent-replay.ts";
import { isRenewal } from "./leader/renewal-commands.ts";
import type { WriteLane } from "./queue/write-lane.ts";
import type { ProposalResult, QueuedWrite, Ticket } from "./queue/write-queue.ts";

export interface WriterDeps {
  readonly node: Pick<RaftNode<KvResult>, "whenApplied">;
  /** Writes that do not fit into this node's store are refused before they are sent. */
  readonly store: Pick<
    KvStore,
    "hasRoom" | "format" | "quota" | "alarms" | "guard" | "users" | "leases"
  >;
  readonly readBarrier: Pick<ReadBarrier, "waitForReadIndex">;
  readonly leaders: LeaderWatch;
  readonly lanes: { readonly writes: WriteLane; readonly renewals: WriteLane };
  readonly clock: Clock;
  readonly valueBytesMax: number;
  /** Raises the alarm for a write of this size. Resolves to a more precise error, or to null. */
  readonly onNoSpace: (bytes: number, deadline: Millis) => Promise<ServiceError | null>;
  /** Called with the error message when a prefix quota refuses a write. */
  readonly onOverQuota?: (message: string) => void;
  readonly load: ClientRequestStats;
  readonly traffic: Pick<Traffic, "onWrite">;
  readonly permissions: Permissions;
}

/**
 * A leader with a full log has room again after its next snapshot. A write retries with exponential
 * backoff between these two delays, and then fails.
 */
const BACKOFF_MIN_MS = 100;
const BACKOFF_MAX_MS = 800;
/** A command has to fit into one request to another node, together with smaller ones. */
const COMMAND_BYTES_MAX = 12 * 1024 * 1024;

interface Pending {
  readonly command: Uint8Array;
  readonly deadline: Millis;
  readonly lane: WriteLane;
  readonly term: Term | undefined;
}

export interface TermLimit {
  /**
   * If set, a write is proposed once, and only to the leader of this term. A refusal fails it with
   * NO_LEADER or OVERLOADED, so that only its caller retries.
   */
  readonly term?: Term | undefined;
}

interface WriteOptions extends TermLimit {
  /** An urgent command is a renewal, which passes other writes. */
  readonly isUrgent?: boolean;
}

export class Writer {
  readonly #deps: WriterDeps;

  constructor(deps: WriterDeps) {
    this.#deps = deps;
  }

  /**
   * Writes a command on behalf of its author, whose permissions are checked at apply time. Rejects
   * like `write`, and also if the command is invalid or forbidden.
   */
  async propose(
    command: PlainCommand | IdempotentCommand,
    actor: Actor & TermLimit,
    deadline: Millis,
  ): Promise<KvResult> {
    const { permissions } = this.#deps;
    permissions.authorize(actor, "user");
    if (hasAlarm(this.#deps.store.alarms, "corrupt") && command.type !== "auth") throw corrupt();
    const author = permissions.currentUserOf(actor);
    const whole = author === null ? command : ({ type: "as", author, command } as const);
    const problem = validateCommand(whole, this.#deps.valueBytesMax);
    if (problem !== null) throw new ServiceError(problem.code, problem.message);
    const options = { isUrgent: isRenewal(command), term: actor.term };
    const applied = this.write(encodeValidatedCommand(whole), deadline, options);
    const plain = command.type === "once" ? command.command : command;
    this.#deps.traffic.onWrite(actor, plain);
    const written =
      plain === command ? applied : applied.then((result) => validateReplayedResult(plain, result));
    const result = await permissions.recordWrite(actor, plain, written);
    if (result.ok || !isAuthError(result.code)) return result;
    // The result has only a code, so the missing permission is looked up again for the message.
    const need = unmetRequirement(this.#deps.store, plain, author);
    throw accessRefused(result.code, author?.user, need);
  }

  /**
   * Resolves to the result when the command is applied, which happens at most once. Otherwise
   * rejects by the deadline, with a ServiceError that says whether it may still be applied.
   */
  write(command: Uint8Array, deadline: Millis, options: WriteOptions = {}): Promise<KvResult> {
    const { isUrgent = false, term } = options;
    if (command.length > COMMAND_BYTES_MAX) return Promise.reject(tooLarge(command));
    const { load, clock, lanes } = this.#deps;
    const lane = isUrgent ? lanes.renewals : lanes.writes;
    if (!lane.enter(command.length)) {
      const text = "this node has too many writes in progress";
      return Promise.reject(new ServiceError("OVERLOADED", text));
    }
    load.writesInFlight += 1;
    const startedAt = clock.now();
    return new Promise((resolve, reject) => {
      const end = (result: KvResult | Error) => {
        load.writesInFlight -= 1;
        lane.leave(command.length);
        if (result instanceof Error) {
          load.failedWrites += 1;
          if (!(result instanceof ServiceError) || result.code !== "NO_SPACE")
            return reject(result);
          if (isOverPrefixQuota(result)) {
            this.#deps.onOverQuota?.(result.message);
            return reject(result);
          }
          const raised = this.#deps.onNoSpace(command.length, deadline);
          return void raised.then((precise) => reject(precise ?? result), reject);
        }
        const now = clock.now();
        load.writes.observe(now, now - startedAt);
        resolve(result);
      };
      new PendingWrite(this.#deps, { command, deadline, lane, term }, end).start();
    });
  }
}

class PendingWrite implements LeaderRequestSteps, QueuedWrite {
  readonly command: Uint8Array;
  readonly deadline: Millis;
  readonly #deps: WriterDeps;
  readonly #lane: WriteLane;
  readonly #term: Term | undefined;
  readonly #end: (result: KvResult | Error) => void;
  readonly #request: LeaderRequest;
  #isChecked = false;
  /** A leader has appended the command, so it will be applied or replaced by another entry. */
  #isAppended = false;
  /** The next backoff delay if the leader is busy. */
  #backoffMs = BACKOFF_MIN_MS;
  /** The next delay if the leader refuses the write because it is handing over. */
  #handoverMs = RETRY_MS;
  /** The place of the latest attempt in the queue. Null before the first attempt. */
  #ticket: Ticket | null = null;
  #stopWaiting = noop;

  constructor(
    deps: WriterDeps,
    { command, deadline, lane, term }: Pending,
    end: (result: KvResult | Error) => void,
  ) {
    this.#deps = deps;
    this.command = command;
    this.deadline = deadline;
    this.#lane = lane;
    this.#term = term;
    this.#end = end;
    this.#request = new LeaderRequest(deps, deadline, this);
  }

  start(): void {
    this.#request.attempt();
  }

  /**
   * Sends the command. It is called only while no node has a copy, so it cannot be applied twice.
   */
  send(): void {
    const { store, leaders } = this.#deps;
    this.#isAppended = false;
    if (this.#term !== undefined && this.#term !== leaders.now.term)
      return this.#finish(leaderChanged());
    const isPossible = store.hasRoom(this.command) && isReadable(this.command, store);
    if (!this.#isChecked && !isPossible) return this.#catchUpAndRecheck();
    this.#isChecked = true;
    this.#ticket = this.#lane.queue.add(this);
  }

  onNewLeader(): void {
    if (this.#term !== undefined && this.#tryWithdraw()) this.#finish(leaderChanged());
  }

  onTooLate(): void {
    this.#finish(congested());
  }

  /**
   * Catches up before rejecting the write. This node may not yet have applied a delete that freed
   * space, or the command that raised the format. It may also lack an earlier attempt of this same
   * write, which then must not be reported as "not applied".
   */
  #catchUpAndRecheck(): void {
    const { store, readBarrier } = this.#deps;
    const decide = () => {
      if (this.#request.isEnded) return;
      // The leader's first command raises the format, and should arrive soon.
      if (store.format < BASE_FORMAT && !isReadable(this.command, store))
        return this.#request.retry();
      this.#isChecked = true;
      if (!isReadable(this.command, store)) this.#finish(tooNew());
      else if (store.hasRoom(this.command)) this.#request.attempt();
      else this.#finish(noSpace());
    };
    // A ServiceError occurs only at the deadline, which ends the write anyway.
    const fail = (error: unknown) => error instanceof ServiceError || this.#request.fail(error);
    const decided = readBarrier.waitForReadIndex(this.deadline).then(decide);
    decided.catch(fail).catch(store.guard.reporter("a write"));
  }

  onReply(reply: ProposalResult, ticket: Ticket): void {
    if (this.#request.isEnded) return;
    if (this.#term !== undefined && typeof reply === "string")
      return this.#finish(reply === "busy" ? overloaded() : leaderChanged());
    if (reply === "not_leader") return this.#retryAfterRefusal(ticket);
    if (reply === "busy") return this.#backOff();
    if (reply instanceof PeerCallError) {
      if (!reply.sent) return this.#request.retry();
      const text = `the write was sent to the leader, which did not respond: ${reply.message}`;
      return this.#finish(new ServiceError("FORWARD_FAILED", text, { cause: reply }));
    }
    this.#isAppended = true;
    const cancel = this.#deps.node.whenApplied(reply, (outcome) => {
      this.#lane.queue.onDelivered(ticket);
      this.#onOutcome(outcome);
    });
    // `whenApplied` may have called back at once.
    if (!this.#isAppended || this.#request.isEnded) return;
    this.#stopWaiting = cancel;
    if (this.#deps.leaders.isRemoved) this.onRemoved();
  }

  /** Each attempt adds load to the link of a leader that hands over. A new one ends the wait. */
  #retryAfterRefusal({ term }: Ticket): void {
    if (term !== this.#deps.leaders.now.term) return this.#request.retry();
    this.#request.retry(this.#handoverMs);
    this.#handoverMs = Math.min(2 * this.#handoverMs, BACKOFF_MAX_MS);
  }

  #backOff(): void {
    const waitMs = this.#backoffMs;
    this.#backoffMs *= 2;
    if (waitMs > BACKOFF_MAX_MS) this.#finish(overloaded());
    else this.#request.retry(waitMs);
  }

  /** The wait continues after the leader steps down, because its successor may commit the entry. */
  #onOutcome(outcome: Outcome<KvResult>): void {
    if (this.#request.isEnded) return;
    switch (outcome.kind) {
      case "applied": {
        const { result } = outcome;
        // Callers such as locks must not mistake these refusals for a failed comparison.
        const isBlocked = !result.ok && ["NO_SPACE", "IMPORT_IN_PROGRESS"].includes(result.code);
        return this.#finish(isBlocked ? refusalError(result) : result);
      }
      case "lost":
        // This entry will never be committed, so the command can be sent again.
        this.#isAppended = false;
        return this.#request.attempt();
      case "unknown": {
        const text = "this node missed the outcome of the write while catching up from a snapshot";
        return this.#finish(new ServiceError("COMMIT_TIMEOUT", text));
      }
    }
  }

  /** Returns true only if no leader has the command or will ever receive it. */
  #tryWithdraw(): boolean {
    if (this.#request.isWaiting || this.#ticket === null) return true;
    return this.#lane.queue.withdraw(this.#ticket);
  }

  onRemoved(): void {
    if (this.#tryWithdraw()) {
      const text = "this node was removed from the cluster, and did not forward the write";
      this.#finish(new ServiceError("MEMBER_REMOVED", text));
    } else if (this.#isAppended) {
      const text =
        "this node was removed from the cluster before it learned the outcome of the write";
      this.#finish(new ServiceError("COMMIT_TIMEOUT", text));
    }
    // Otherwise wait for the leader's reply, which allows a more precise error.
  }

  onDeadline(): void {
    const { leaders, store } = this.#deps;
    const { leader } = leaders;
    if (!this.#tryWithdraw()) {
      const text = "the write was not confirmed in time: it may have been applied, or may yet be";
      return this.#finish(new ServiceError("COMMIT_TIMEOUT", text));
    }
    if (leader !== null && !isReadable(this.command, store)) return this.#finish(tooNew());
    if (leader !== null && this.#lane.queue.isFull()) return this.#finish(congested());
    if (leader !== null && this.#backoffMs > BACKOFF_MIN_MS) return this.#finish(overloaded());
    const text = leader === null ? "no leader is known" : `the leader ${leader} cannot be reached`;
    this.#finish(new ServiceError("NO_LEADER", `${text}: the write was not applied`));
  }

  onError(error: unknown): void {
    this.#finish(error instanceof Error ? error : new Error(String(error)));
  }

  #finish(result: KvResult | Error): void {
    this.#stopWaiting();
    this.#request.end();
    this.#end(result);
  }
}

function noop(): void {}

function isReadable(command: Uint8Array, { format }: Pick<KvStore, "format">): boolean {
  return formatOf(command) <= format;
}

/** The error for a command that older members cannot decode, and would exit on. */
function tooNew(): ServiceError {
  const text = "not all members run a version of Quorate that can do this: upgrade the others";
  return new ServiceError("NOT_READY", text);
}

function corrupt(): ServiceError {
  const text = "an operator has raised the CORRUPT alarm: etcdctl alarm disarm allows writes again";
  return new ServiceError("CORRUPT", text);
}

function tooLarge({ length }: Uint8Array): ServiceError {
  const text = `a write has at most ${COMMAND_BYTES_MAX} bytes, and this one has ${length}`;
  return new ServiceError("VALUE_TOO_LARGE", text);
}

function leaderChanged(): ServiceError {
  return new ServiceError("NO_LEADER", "the leader has changed");
}

function overloaded(): ServiceError {
  const text = "the leader has too many writes in progress";
  return new ServiceError("OVERLOADED", text);
}

function congested(): ServiceError {
  const text = "earlier writes have filled the network between the members for too long";
  return new ServiceError("OVERLOADED", `${text}: the write was not applied`);
}
