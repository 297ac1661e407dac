/**
 * Each node's part in the consistency check: it sends the leader digests of its own state. The
 * leader's next request contains the majority's digests. If they differ, this node's state is
 * corrupt.
 */
import { byteString } from "../lib/bytes.ts";
import { digestOfPage } from "../kv/digest.ts";
import type { Key } from "../kv/mvcc/key.ts";
import type { Page, IncrementalRead } from "../kv/mvcc/range.ts";
import type { KvStore } from "../kv/store.ts";
import type { Scheduler } from "../lib/scheduler.ts";
import type { Timeouts } from "../lib/timeouts.ts";
import type { Term } from "../raft/types.ts";
import type {
  DigestQuestion,
  DigestReply,
  Capacity,
  MajorityDigests,
} from "../transport/call-schemas.ts";
import { ServiceError } from "../request/errors.ts";
import { callWithin } from "../request/call.ts";
import { inSlices, takeTurn } from "../request/slices.ts";

export interface ConsistencyCheckDeps {
  readonly store: Pick<KvStore, "problemAt" | "digestAt" | "readPage">;
  readonly scheduler: Scheduler;
  term(): Term;
  capacity(): Capacity;
  readonly timeouts: Pick<Timeouts, "peerMs">;
}

export interface Answer extends DigestReply {
  /** The first key of the next page; null: this page was the last, or was not read. */
  readonly next: Key | null;
}

interface Answered {
  readonly question: DigestQuestion;
  readonly answer: Answer;
}

/** Hashing a page blocks the event loop for a few milliseconds, about once per second. */
const PAGE_KEYS_MAX = 1_024;
const PAGE_BYTES_MAX = 256 * 1024;

const NOTHING: Answer = { chain: null, page: null, next: null, capacity: null };

export class ConsistencyCheck {
  readonly #deps: ConsistencyCheckDeps;
  #last: Answered | null = null;
  #agreed: number | null = null;
  #isWrong = false;
  #onWrong: (where: string) => void = () => {};

  constructor(deps: ConsistencyCheckDeps) {
    this.#deps = deps;
  }

  /** The latest command count at which this node agreed with a majority; null if none yet. */
  get agreed(): number | null {
    return this.#agreed;
  }

  /** Whether this node's state is known to be corrupt. */
  get isWrong(): boolean {
    return this.#isWrong;
  }

  get capacity(): Capacity {
    return this.#deps.capacity();
  }

  /** Calls `run` once if corruption is detected. `where` is a clause such as "in the keys". */
  whenWrong(run: (where: string) => void): void {
    this.#onWrong = run;
  }

  /** Marks the state as corrupt. This node then sends no more digests. */
  retire(): void {
    this.#isWrong = true;
  }

  /** Responds to the leader's request. A leader of an older term gets no digests. */
  async answer(question: DigestQuestion): Promise<Answer> {
    if (question.term < this.#deps.term()) return NOTHING;
    if (question.majority !== null) this.#compare(question, question.majority);
    if (this.#isWrong) return NOTHING;
    const chain = this.#deps.store.digestAt(question.commandCount);
    const page = await this.#page(question);
    const answer = {
      chain,
      page: page === null ? null : digestOfPage(page),
      next: page?.next ?? null,
      capacity: this.capacity,
    };
    this.#last = { question, answer };
    return answer;
  }

  /** The majority's digests are comparable only if this node responded in the same round. */
  #compare({ term }: DigestQuestion, majority: MajorityDigests): void {
    if (this.#last === null || this.#isWrong) return;
    const { question, answer } = this.#last;
    if (question.term !== term || question.round !== majority.round) return;
    if (areOpposed(answer.chain, majority.chain)) {
      this.#end(`after ${question.commandCount} commands`);
    } else if (areOpposed(answer.page, majority.page)) {
      this.#end(`in the keys at revision ${question.revision}`);
    } else if (answer.chain !== null && majority.chain !== null) {
      this.#agreed = question.commandCount;
    }
  }

  #end(where: string): void {
    this.retire();
    this.#onWrong(where);
  }

  /** Null if this node does not have the revision yet, has compacted it, or is overloaded. */
  async #page({ start, revision }: DigestQuestion): Promise<Page | null> {
    const { store, scheduler } = this.#deps;
    const call = callWithin(this.#deps.timeouts.peerMs, scheduler.clock);
    try {
      await takeTurn(scheduler, call);
      return await inSlices(scheduler, call, slicesOf(store, byteString(start) as Key, revision));
    } catch (error) {
      if (error instanceof ServiceError) return null;
      throw error;
    }
  }
}

/** Checks the revision in the first slice, because it may be compacted while the read is queued. */
function* slicesOf(
  store: Pick<KvStore, "problemAt" | "readPage">,
  start: Key,
  revision: number,
): IncrementalRead<Page | null> {
  if (store.problemAt(revision) !== null) return null;
  const query = { key: start, end: null, limit: PAGE_KEYS_MAX, keysOnly: false, countOnly: false };
  return yield* store.readPage(query, revision, PAGE_BYTES_MAX);
}

/** A missing digest does not count as a mismatch. */
function areOpposed(own: string | null, others: string | null): boolean {
  return own !== null && others !== null && own !== others;
}
