/**
 * Keeps at most one of a client's renewals of a lease or lock on its way, so that retries add no
 * load to a slow link. A retry with the same idempotency key gets the result of that renewal. Other
 * requests share the next one, because a TTL must not start before the request that it confirms.
 */
import type { Millis } from "../../lib/clock.ts";
import { TransientMap } from "../../lib/transient-map.ts";
import type { Renewal } from "../../net/peer/wire/renewal-schemas.ts";
import type { RemoteReply } from "./remote-renewals.ts";

type Send = (renewal: Renewal, deadline: Millis) => Promise<RemoteReply>;

/** One renewal, which any number of requests share. */
interface Turn {
  readonly reply: PromiseWithResolvers<RemoteReply>;
  renewal: Renewal;
  /** The latest deadline of its requests. */
  deadline: Millis;
  next: Turn | null;
}

export class RenewalTurns {
  readonly #send: Send;
  readonly #running = new TransientMap<string, Turn>();

  constructor(send: Send) {
    this.#send = send;
  }

  submit(renewal: Renewal, deadline: Millis): Promise<RemoteReply> {
    const subject = subjectOf(renewal);
    const running = this.#running.get(subject);
    if (running !== undefined && isRetryOf(renewal, running.renewal)) return running.reply.promise;
    const reply = Promise.withResolvers<RemoteReply>();
    const turn = running?.next ?? { reply, renewal, deadline, next: null };
    if (running === undefined) {
      this.#run(subject, turn);
    } else {
      running.next = turn;
      turn.deadline = Math.max(turn.deadline, deadline) as Millis;
      if (!isRetryOf(renewal, turn.renewal)) turn.renewal = { ...renewal, idempotencyKey: null };
    }
    return turn.reply.promise;
  }

  #run(subject: string, turn: Turn): void {
    this.#running.set(subject, turn);
    const runNext = (): void => {
      if (turn.next === null) this.#running.delete(subject);
      else this.#run(subject, turn.next);
    };
    turn.reply.resolve(this.#send(turn.renewal, turn.deadline).finally(runNext));
  }
}

/** Renewals of different users cannot share a result, because their permissions may differ. */
function subjectOf({ term, target, changesTtlAt, author, client }: Renewal): string {
  const isUser = author !== null && author !== "node";
  const user = isUser ? [author.user, author.authRevision, author.token] : author;
  const held = target.type === "lease" ? target.id : [target.name, target.token, target.ttlMs];
  return JSON.stringify([term, held, changesTtlAt, user, client]);
}

function isRetryOf({ idempotencyKey }: Renewal, first: Renewal): boolean {
  return idempotencyKey !== null && idempotencyKey === first.idempotencyKey;
}
