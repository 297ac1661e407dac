/** Under random writes, watches and slow clients, no event is lost or duplicated. */
import { expect, test } from "vitest";
import { key } from "../kv/fixtures.ts";
import { prefixRange } from "../../../src/core/kv/mvcc/query.ts";
import type { EventKind } from "../../../src/core/watch/selection.ts";
import { sized } from "../../support/sized.ts";
import { type OpenedWatch, selectAll, prng, WatchFixture } from "./fixtures.ts";

/** Runs random actions against a hub and its clients. */
class RandomWorkload {
  readonly fixture;
  readonly opened: OpenedWatch[] = [];
  readonly lost: OpenedWatch[] = [];
  #leases = 0;
  readonly #random;

  constructor(seed: number) {
    // The smaller size splits revisions with several changes into several fragments.
    const sliceBytes = seed % 2 === 0 ? 200 : 10;
    const limits = { roundMs: 5, sliceChanges: 7, sliceBytes, writesPerTurn: 5, eventsMax: 40 };
    this.fixture = new WatchFixture(limits);
    this.#random = prng(seed);
  }

  step(): void {
    const random = this.#random;
    const { fixture } = this;
    const dice = random.below(100);
    if (dice < 45) fixture.put(this.#name(), `${random.below(1_000)}`);
    else if (dice < 60) fixture.delete(this.#name());
    else if (dice < 68) this.#transact();
    else if (dice < 70) fixture.expire(["a/1", "b/1"].slice(random.below(2)), ++this.#leases + 100);
    else if (dice < 76) this.#compact();
    else if (dice < 77) fixture.restoreAfter((other) => other.put(this.#name(), "restored"));
    else if (dice < 84) this.#open();
    else if (dice < 92) this.#drain();
    else if (dice < 93) this.#resume();
    else fixture.clock.pass(random.below(8));
  }

  /** Lets all clients read every remaining event. */
  settle(): void {
    for (let round = 0; round < 3; round++) {
      for (const { client } of this.opened) {
        client.setRoom(true);
        client.drain(Number.POSITIVE_INFINITY);
      }
      this.fixture.clock.pass(2_000);
    }
  }

  /** Validates the streams of all open and closed watches. */
  problems(): readonly string[] {
    const { fixture } = this;
    return [
      ...this.lost.flatMap((opened) => fixture.problems(opened)),
      ...this.opened.flatMap((opened) =>
        fixture.problems(
          opened,
          opened.client.failure === null ? fixture.store.revision : undefined,
        ),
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
    this.fixture.transact(changes);
  }

  #compact(): void {
    const { revision, compactRevision } = this.fixture.store;
    const at = revision - this.#random.below(this.#random.pick([2, 60]));
    if (at > compactRevision) this.fixture.compact(at);
  }

  #open(): void {
    const random = this.#random;
    const { store } = this.fixture;
    const kinds = random.pick([selectAll().kinds, new Set<EventKind>(["delete", "expire"])]);
    const name = key(this.#name());
    const prefix = prefixRange(key(random.pick(["", "a/", "b", "c/1"])));
    const middle = { key: key("a/2"), end: key("c/2") };
    const range = random.pick([{ key: name }, prefix, middle]);
    const since = Math.max(1, store.revision + random.between(-20, 6));
    const selection = { ...range, kinds, withPrevious: random.chance(50) };
    const opened = this.fixture.tryOpen(selection, since, { room: random.between(1, 12) });
    if (typeof opened === "string") expect(since + 1).toBeLessThan(store.compactRevision);
    else this.opened.push(opened);
  }

  #drain(): void {
    for (const { client } of this.opened) {
      if (this.#random.chance(50)) client.drain(this.#random.between(1, 12));
      if (this.#random.chance(10)) client.setRoom(this.#random.chance(80));
    }
  }

  /** Drops a connection, and resumes the watch from its last event id. */
  #resume(): void {
    const opened = this.opened.pop();
    if (opened === undefined) return;
    opened.client.watch?.close();
    this.lost.push(opened);
    const id = opened.client.reader.messages.findLast((message) => message.id !== null)?.id;
    const again = this.fixture.tryOpen(opened.selection, id ?? opened.since);
    if (typeof again !== "string") this.opened.push(again);
  }
}

test.each(Array.from({ length: sized(8, 30) }, (_, seed) => seed))(
  "all watch guarantees hold under a random workload (seed %i)",
  (seed) => {
    const workload = new RandomWorkload(seed);
    for (let i = 0; i < 2_000; i++) workload.step();
    workload.settle();
    expect(workload.problems()).toEqual([]);
    const received = [...workload.opened, ...workload.lost].flatMap(
      ({ client }) => client.reader.messages,
    );
    expect(received.length).toBeGreaterThan(300);
  },
);
