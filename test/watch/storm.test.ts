/** Under random writes, watches and slow clients, no event is lost or duplicated. */
import { expect, test } from "vitest";
import { key } from "../kv/fixtures.ts";
import { prefixRange } from "../../src/kv/mvcc/query.ts";
import type { EventKind } from "../../src/watch/selection.ts";
import { sized } from "../support/sized.ts";
import { type Asked, everything, prng, World } from "./world.ts";

/** Runs random actions against a hub and its clients. */
class Storm {
  readonly world;
  readonly asked: Asked[] = [];
  readonly lost: Asked[] = [];
  #leases = 0;
  readonly #random;

  constructor(seed: number) {
    // The smaller size splits revisions with several changes into several fragments.
    const sliceBytes = seed % 2 === 0 ? 200 : 10;
    const limits = { roundMs: 5, sliceChanges: 7, sliceBytes, writesPerTurn: 5, eventsMax: 40 };
    this.world = new World(limits);
    this.#random = prng(seed);
  }

  step(): void {
    const random = this.#random;
    const { world } = this;
    const dice = random.below(100);
    if (dice < 45) world.put(this.#name(), `${random.below(1_000)}`);
    else if (dice < 60) world.delete(this.#name());
    else if (dice < 68) this.#transact();
    else if (dice < 70) world.expire(["a/1", "b/1"].slice(random.below(2)), ++this.#leases + 100);
    else if (dice < 76) this.#compact();
    else if (dice < 77) world.restoreAfter((other) => other.put(this.#name(), "restored"));
    else if (dice < 84) this.#open();
    else if (dice < 92) this.#drain();
    else if (dice < 93) this.#resume();
    else world.clock.pass(random.below(8));
  }

  /** Lets all clients read every remaining event. */
  settle(): void {
    for (let round = 0; round < 3; round++) {
      for (const { client } of this.asked) {
        client.setRoom(true);
        client.drain(Number.POSITIVE_INFINITY);
      }
      this.world.clock.pass(2_000);
    }
  }

  /** Validates the streams of all open and closed watches. */
  problems(): readonly string[] {
    const { world } = this;
    return [
      ...this.lost.flatMap((asked) => world.problems(asked)),
      ...this.asked.flatMap((asked) =>
        world.problems(asked, asked.client.failure === null ? world.store.revision : undefined),
      ),
    ];
  }

  #name(): string {
    return `${this.#random.pick(["a", "b", "c"])}/${this.#random.below(4)}`;
  }

  #transact(): void {
    const names = new Set([this.#name(), this.#name(), this.#name()]);
    const changes = [...names].map((name) => ({
      name,
      value: this.#random.chance(30) ? null : `${this.#random.below(1_000)}`,
    }));
    this.world.transact(changes);
  }

  #compact(): void {
    const { revision, compactRevision } = this.world.store;
    const at = revision - this.#random.below(this.#random.pick([2, 60]));
    if (at > compactRevision) this.world.compact(at);
  }

  #open(): void {
    const random = this.#random;
    const { store } = this.world;
    const kinds = random.pick([everything().kinds, new Set<EventKind>(["delete", "expire"])]);
    const name = key(this.#name());
    const prefix = prefixRange(key(random.pick(["", "a/", "b", "c/1"])));
    const middle = { key: key("a/2"), end: key("c/2") };
    const range = random.pick([{ key: name }, prefix, middle]);
    const since = Math.max(1, store.revision + random.between(-20, 6));
    const selection = { ...range, kinds, withPrevious: random.chance(50) };
    const asked = this.world.tryOpen(selection, since, { room: random.between(1, 12) });
    if (typeof asked === "string") expect(since + 1).toBeLessThan(store.compactRevision);
    else this.asked.push(asked);
  }

  #drain(): void {
    for (const { client } of this.asked) {
      if (this.#random.chance(50)) client.drain(this.#random.between(1, 12));
      if (this.#random.chance(10)) client.setRoom(this.#random.chance(80));
    }
  }

  /** Drops a connection, and resumes the watch from its last event id. */
  #resume(): void {
    const asked = this.asked.pop();
    if (asked === undefined) return;
    asked.client.watch?.close();
    this.lost.push(asked);
    const id = asked.client.reader.messages.findLast((message) => message.id !== null)?.id;
    const again = this.world.tryOpen(asked.selection, id ?? asked.since);
    if (typeof again !== "string") this.asked.push(again);
  }
}

test.each(Array.from({ length: sized(8, 30) }, (_, seed) => seed))(
  "all watch guarantees hold under a random workload (seed %i)",
  (seed) => {
    const storm = new Storm(seed);
    for (let i = 0; i < 2_000; i++) storm.step();
    storm.settle();
    expect(storm.problems()).toEqual([]);
    const told = [...storm.asked, ...storm.lost].flatMap(({ client }) => client.reader.messages);
    expect(told.length).toBeGreaterThan(300);
  },
);
