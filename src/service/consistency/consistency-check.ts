/**
 * Each node's part in the consistency check: it sends the leader digests of its own state. The
 * leader's next request contains the majority's digests. If they differ, this node's state is
 * corrupt.
 */
import { byteString } from "../../lib/bytes.ts";
import { digestOfPage } from "../../core/kv/digest.ts";
import type { Key } from "../../core/kv/mvcc/key.ts";
import type { Page, IncrementalRead } from "../../core/kv/mvcc/range.ts";
import type { KvStore } from "../../core/kv/store.ts";
import type { Scheduler } from "../../lib/scheduler.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import type { Term } from "../../core/raft/types.ts";
import type {
  DigestRequest,
  DigestReply,
  Capacity,
  MajorityDigests,
} from "../../net/peer/wire/call-schemas.ts";
import { ServiceError } from "../../net/request/errors.ts";
import { callWithTimeout } from "../../net/request/call.ts";
import { inSlices, waitForFirstSlice } from "../../net/request/slices.ts";

export interface ConsistencyCheckDeps {
  readonly store: Pick<KvStore, "commands" | "problemAt" | "digestAt" | "readPage">;
  readonly scheduler: Scheduler;
  term(): Term;
  capacity(): Capacity;
  readonly timeouts: Pick<Timeouts, "peerMs">;
}

export interface DigestResponse extends DigestReply {
  /** The first key of the next page. Null if this page was the last, or was not read. */
  readonly next: Key | null;
}

interface LastExchange {
  readonly request: DigestRequest;
  readonly respond: DigestResponse;
}

/** Hashing a page blocks the event loop for a few milliseconds, about once per second. */
const PAGE_KEYS_MAX = 1_024;
const PAGE_BYTES_MAX = 256 * 1024;

export class ConsistencyCheck {
  readonly #deps: ConsistencyCheckDeps;
  #last: LastExchange | null = null;
  #agreed: number | null = null;
  /** A majority's digest that this node has yet to reach. A slow node is behind in every round. */
  #awaited: { readonly commands: number; readonly chain: string } | null = null;
  #isCorrupt = false;
  #divergences = 0;
  #onCorrupt: (where: string) => void = () => {};

  constructor(deps: ConsistencyCheckDeps) {
    this.#deps = deps;
  }

  /** The latest command count at which this node agreed with a majority; null if none yet. */
  get agreed(): number | null {
    return this.#agreed;
  }

  /** Whether this node's state is known to be corrupt. */
  get isCorrupt(): boolean {
    return this.#isCorrupt;
  }

  /** How often this node, as the leader, has found a member with a corrupt state. */
  get divergences(): number {
    return this.#divergences;
  }

  noteDivergence(): void {
    this.#divergences += 1;
  }

  get capacity(): Capacity {
    return this.#deps.capacity();
  }

  /** Calls `run` once if corruption is detected. `where` is a clause such as "in the keys". */
  onCorruption(run: (where: string) => void): void {
    this.#onCorrupt = run;
  }

  /** Marks the state as corrupt. This node then sends no more digests. */
  markCorrupt(): void {
    this.#isCorrupt = true;
  }

  /** Responds to the leader's request. A leader of an older term gets no digests. */
  async respond(request: DigestRequest): Promise<DigestResponse> {
    if (request.term < this.#deps.term()) return this.decline();
    if (request.majority !== null) this.#compare(request, request.majority);
    if (this.#isCorrupt) return this.decline();
    const chain = this.#deps.store.digestAt(request.commandCount);
    const page = await this.#page(request);
    const respond = {
      chain,
      page: page === null ? null : digestOfPage(page),
      next: page?.next ?? null,
      capacity: this.capacity,
    };
    this.#last = { request, respond };
    return respond;
  }

  /** A response without digests. The leader reads a null capacity as quarantine. */
  decline(): DigestResponse {
    const capacity = this.#isCorrupt ? null : this.capacity;
    return { chain: null, page: null, next: null, capacity };
  }

  /** The majority's digests are comparable only if this node responded in the same round. */
  #compare({ term }: DigestRequest, majority: MajorityDigests): void {
    if (this.#last === null || this.#isCorrupt) return;
    const { request, respond } = this.#last;
    if (request.term !== term || request.round !== majority.round) return;
    if (digestsDiffer(respond.chain, majority.chain)) {
      this.#reportCorruption(`after ${request.commandCount} commands`);
    } else if (digestsDiffer(respond.page, majority.page)) {
      this.#reportCorruption(`in the keys at revision ${request.revision}`);
    } else if (majority.chain !== null) {
      if (respond.chain !== null) [this.#agreed, this.#awaited] = [request.commandCount, null];
      else this.#compareLater(request.commandCount, majority.chain);
    }
  }

  /** Keeps one digest until this node has applied its commands. */
  #compareLater(commands: number, chain: string): void {
    const { store } = this.#deps;
    const awaited = (this.#awaited ??= { commands, chain });
    if (store.commands < awaited.commands) return;
    if (store.digestAt(awaited.commands) === awaited.chain) this.#agreed = awaited.commands;
    this.#awaited = null;
  }

  #reportCorruption(where: string): void {
    this.markCorrupt();
    this.#onCorrupt(where);
  }

  /**
   * Reads the requested page of keys. Resolves to null if this node does not have the revision yet,
   * has compacted it, or is overloaded.
   */
  async #page({ start, revision }: DigestRequest): Promise<Page | null> {
    const { store, scheduler } = this.#deps;
    const call = callWithTimeout(this.#deps.timeouts.peerMs, scheduler.clock);
    try {
      await waitForFirstSlice(scheduler, call);
      return await inSlices(
        scheduler,
        call,
        readPageInSlices(store, byteString(start) as Key, revision),
      );
    } catch (error) {
      if (error instanceof ServiceError) return null;
      throw error;
    }
  }
}

/** Checks the revision in the first slice, because it may be compacted while the read is queued. */
function* readPageInSlices(
  store: Pick<KvStore, "problemAt" | "readPage">,
  start: Key,
  revision: number,
): IncrementalRead<Page | null> {
  if (store.problemAt(revision) !== null) return null;
  const query = { key: start, end: null, limit: PAGE_KEYS_MAX, keysOnly: false, countOnly: false };
  return yield* store.readPage(query, revision, PAGE_BYTES_MAX);
}

/** A missing digest does not count as a mismatch. */
export function digestsDiffer(own: string | null, others: string | null): boolean {
  return own !== null && others !== null && own !== others;
}
