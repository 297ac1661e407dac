/**
 * Simulated watchers that resume on random nodes. Their streams are checked against a reference
 * history, which records each change when the first node applies it.
 */
import { assert, must } from "../../../src/lib/assert.ts";
import type { Prng } from "../../support/prng.ts";
import { expandChanges } from "../../../src/core/kv/mvcc/deleted-range.ts";
import { type Key, keyFromBytes } from "../../../src/core/kv/mvcc/key.ts";
import { isKeyInRange, prefixRange } from "../../../src/core/kv/mvcc/query.ts";
import { EVENT_KINDS, type Selection } from "../../../src/core/watch/selection.ts";
import { expectedChange } from "../../core/watch/expected-change.ts";
import { type Change, validateStream, lastEventId } from "../../core/watch/validate.ts";
import { FakeWatchClient } from "../../core/watch/fixtures.ts";
import type { EventQueue } from "./events.ts";
import type { SimProcess, SimNode } from "./sim-node.ts";
import type { SimServices } from "./sim-service.ts";
import type { RareStateCounter } from "./rare-state-counter.ts";

export interface WatchersDeps {
  readonly events: EventQueue;
  readonly random: Prng;
  readonly nodes: readonly SimNode[];
  readonly services: SimServices;
  readonly sometimes: RareStateCounter;
}

/** One connection of one watcher. */
interface Stream {
  readonly node: SimNode;
  readonly life: SimProcess;
  readonly selection: Selection;
  readonly since: number;
  readonly client: FakeWatchClient;
  /** The client has closed the stream. */
  isClosed: boolean;
}

const WATCHERS = 3;
/** The maximum interval at which a client checks its connection, and may switch nodes. */
const POLL_INTERVAL_MS = 200;

export class Watchers {
  private readonly deps: WatchersDeps;
  private readonly history: Change[] = [];
  /** The history is complete up to this revision. */
  private newest = 1;
  private compacted = 0;
  private readonly streams: Stream[] = [];
  private readonly present: Stream[] = [];

  constructor(deps: WatchersDeps) {
    this.deps = deps;
    for (let at = 0; at < WATCHERS; at++) this.schedulePoll(at, drawSelection(deps.random));
  }

  /** Records the changes of a newly started process. */
  start({ store }: SimProcess): void {
    this.recordChanges(store);
    store.listen(() => this.recordChanges(store));
  }

  /**
   * Throws if a stream disagrees with the history. An open stream must also be complete up to its
   * node's revision in `known`.
   */
  check(known: ReadonlyMap<SimNode, number>): void {
    // A compaction alone does not notify store listeners.
    for (const { life } of this.deps.nodes) if (life !== null) this.recordChanges(life.store);
    for (const stream of this.streams) {
      const { client, selection, since, life, node } = stream;
      const isOpen = !stream.isClosed && node.life === life;
      const { kinds, withPrevious } = selection;
      const selects = (name: string) => isKeyInRange(name as Key, selection);
      const { messages } = client.reader;
      const told = { since, selects, kinds, withPrevious, messages };
      const completeTo = must(known.get(node), "the node has no known revision");
      const whole = isOpen && client.failure === null ? { ...told, completeTo } : told;
      const [problem] = validateStream(whole, this.history, this.compacted);
      assert(problem === undefined, () => `a watch at ${node.id} from ${since} on: ${problem}`);
    }
  }

  private recordChanges(store: SimProcess["store"]): void {
    this.compacted = Math.max(this.compacted, store.compactRevision);
    this.newest = Math.max(this.newest, store.bumpRevision);
    if (store.revision <= this.newest) return;
    for (const version of expandChanges(store.changesFrom(this.newest + 1)))
      this.history.push(expectedChange(version));
    this.newest = store.revision;
  }

  private schedulePoll(at: number, selection: Selection): void {
    const { events, random } = this.deps;
    events.after(random.between(1, POLL_INTERVAL_MS), () => {
      this.poll(at, selection);
      this.schedulePoll(at, selection);
    });
  }

  private poll(at: number, selection: Selection): void {
    const { random } = this.deps;
    const before = this.present[at];
    const isGone = before === undefined || before.isClosed || before.node.life !== before.life;
    const hasFailed = before !== undefined && before.client.failure !== null;
    if (!isGone && !hasFailed && !random.chance(3)) return;
    before?.client.watch?.close();
    if (before !== undefined) before.isClosed = true;
    this.open(at, selection, before);
  }

  private open(at: number, selection: Selection, before: Stream | undefined): void {
    const { random, nodes, services, sometimes } = this.deps;
    const node = must(nodes[random.below(nodes.length)], "there is no node");
    const service = services.serviceOf(node);
    const { life } = node;
    if (service === null || life === null) return;
    const known =
      before === undefined ? null : (lastEventId(before.client.reader.messages) ?? before.since);
    const client = new FakeWatchClient();
    const open = (since: number) => service.watches.open({ selection, since, sink: client });
    let since = known ?? life.store.revision;
    let watch = open(since);
    if (watch === "COMPACTED") {
      sometimes.saw("a watch could not resume");
      since = life.store.revision;
      watch = open(since);
    } else if (known !== null && since < life.store.revision) {
      sometimes.saw("a watch caught up from history");
    }
    if (typeof watch === "string") return;
    client.watch = watch;
    const stream = { node, life, selection, since, client, isClosed: false };
    this.streams.push(stream);
    this.present[at] = stream;
  }
}

function drawSelection(random: Prng): Selection {
  const name = random.pick(["", "key", "session/", "session/leased"]);
  const key = keyFromBytes(Buffer.from(name, "latin1"));
  return {
    ...(name === "session/leased" ? { key } : prefixRange(key)),
    kinds: new Set(random.chance(70) ? EVENT_KINDS : [random.pick(EVENT_KINDS)]),
    withPrevious: random.chance(50),
  };
}
