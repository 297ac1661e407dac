/**
 * Keeps at most one copy of a client's renewal on its way, so that retries add no load to a slow
 * link. A TTL must not start before the request that it confirms, so later copies cannot use the
 * result of the one that is on its way. They share the next one.
 */
import type { Millis } from "../../lib/clock.ts";
import { TransientMap } from "../../lib/transient-map.ts";
import type { Renewal } from "../../net/peer/wire/renewal-schemas.ts";
import type { RemoteReply } from "./remote-renewals.ts";

type Send = (renewal: Renewal, deadline: Millis) => Promise<RemoteReply>;

interface Turn extends PromiseWithResolvers<RemoteReply> {
  /** The latest deadline of the copies that share this turn. */
  deadline: Millis;
}

export class RenewalTurns {
  readonly #send: Send;
  /** Has an entry for each renewal on its way. Its value is null unless further copies wait. */
  readonly #next = new TransientMap<string, Turn | null>();

  constructor(send: Send) {
    this.#send = send;
  }

  submit(renewal: Renewal, deadline: Millis): Promise<RemoteReply> {
    const { term, target, author, client } = renewal;
    const user = typeof author === "string" ? author : author && [author.user, author.authRevision];
    const token = typeof author === "string" ? undefined : author?.token;
    const key = JSON.stringify([term, Object.values(target), user, token, client]);
    if (!this.#next.has(key)) return this.#run(key, renewal, deadline);
    const turn = this.#next.get(key) ?? { ...Promise.withResolvers<RemoteReply>(), deadline };
    turn.deadline = Math.max(turn.deadline, deadline) as Millis;
    this.#next.set(key, turn);
    return turn.promise;
  }

  async #run(key: string, renewal: Renewal, deadline: Millis): Promise<RemoteReply> {
    this.#next.set(key, null);
    try {
      return await this.#send(renewal, deadline);
    } finally {
      const turn = this.#next.get(key);
      this.#next.delete(key);
      turn?.resolve(this.#run(key, renewal, turn.deadline));
    }
  }
}
