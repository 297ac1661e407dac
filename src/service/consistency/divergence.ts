/**
 * The leader's part in the consistency check: it compares two digests from every member. One covers
 * the applied commands. The other covers the keys, one page at a time, so that keys are checked
 * even if no client reads them. The majority's digest is taken as correct.
 */
import { byteStringToBytes } from "../../lib/bytes.ts";
import { checkpointFor } from "../../core/kv/state-hash.ts";
import { FIRST_KEY, type Key } from "../../core/kv/mvcc/key.ts";
import type { KvStore } from "../../core/kv/store.ts";
import type { RaftNode } from "../../core/driver/node.ts";
import { membersOf } from "../../core/raft/membership.ts";
import { tally } from "../../core/raft/quorum.ts";
import type { Configuration, NodeId, Term } from "../../core/raft/types.ts";
import type { PeerCalls } from "../../net/peer/wire/peer-calls.ts";
import type {
  DigestRequest,
  DigestReply,
  Digests,
  MajorityDigests,
} from "../../net/peer/wire/call-schemas.ts";
import { asCallError, PeerCallError } from "../../net/peer/sending/peer-link.ts";
import type { Jobs } from "../../lib/jobs.nodejs.ts";
import type { Timeouts } from "../../lib/timeouts.ts";
import { type ConsistencyCheck, digestsDiffer } from "./consistency-check.ts";
import type { LeaderWatch } from "../leader/leader-watch.ts";
import type { MemberCapacity } from "../reports/member-reports.ts";

export interface DivergenceDeps {
  readonly node: Pick<RaftNode<unknown>, "status">;
  readonly store: Pick<KvStore, "commands" | "revision">;
  readonly calls: Pick<PeerCalls, "digest">;
  readonly leaders: LeaderWatch;
  readonly consistencyCheck: ConsistencyCheck;
  /** Called in each round, with each member's capacity. */
  onRound(term: Term, responses: readonly MemberCapacity[]): void;
  /** Called in each round in which the digests differ and none has a majority. */
  onStalemate(responses: readonly MemberDigests[]): void;
  readonly timeouts: Pick<Timeouts, "peerMs">;
}

/** One member's digest response. */
export interface MemberDigests extends DigestReply {
  readonly id: NodeId;
  readonly isQuarantined?: boolean;
}

/** The interval between rounds. A difference in the commands is detected within a few rounds. */
const ROUND_MS = 250;
/** The interval between rounds while there is nothing new to compare. */
const IDLE_ROUND_MS = 1_000;
/**
 * Keys are hashed only once in this many rounds, because hashing a page delays writes on all
 * members by a few milliseconds.
 */
const ROUNDS_PER_PAGE = 4;
/** No node has this revision, so requesting it skips the page digest. */
const NO_REVISION = Number.MAX_SAFE_INTEGER;

/** The state of the comparison during one term as leader. */
interface Comparison {
  readonly term: Term;
  round: number;
  /**
   * The leader's command count at its previous request, which the other members should have
   * reached.
   */
  commands: number;
  revision: number;
  /** The first key of the next page. */
  start: Key;
  /** How many commands the leader had applied when the first page was compared. */
  firstPageAt: number;
  /** The value of `firstPageAt` for the last complete pass over all pages. */
  comparedAt: number | null;
  majority: MajorityDigests | null;
}

/** While this node is the leader, requests digests from all members in each round. */
export class DivergenceCheck {
  readonly #deps: DivergenceDeps;
  #comparison: Comparison | null = null;
  /** The members that have diverged, and have sent no plausible digest since. */
  readonly #diverged = new Set<NodeId>();

  constructor(deps: DivergenceDeps) {
    this.#deps = deps;
  }

  start(jobs: Jobs): void {
    const intervalMs = (): number =>
      isIdle(this.#comparison, this.#deps.store) ? IDLE_ROUND_MS : ROUND_MS;
    jobs.every("the consistency check", intervalMs, () => {
      const comparison = this.#currentComparison();
      return comparison === null ? undefined : this.#compare(comparison);
    });
  }

  /**
   * Returns the state of the comparison. Returns null if this node is not the leader, and in the
   * first round of its term.
   */
  #currentComparison(): Comparison | null {
    const { leaders, store } = this.#deps;
    const { term, leader } = leaders.now;
    const { commands, revision } = store;
    const before = this.#comparison;
    if (leader !== leaders.self) {
      this.#comparison = null;
      return null;
    }
    if (before?.term === term) return before;
    const pages = { start: FIRST_KEY, firstPageAt: commands, comparedAt: null };
    this.#comparison = { term, round: 0, commands, revision, ...pages, majority: null };
    return null;
  }

  async #compare(comparison: Comparison): Promise<void> {
    const { consistencyCheck, node, store } = this.#deps;
    const { configuration } = node.status();
    // Learners do not count toward the majority, but their state is checked too.
    const others = membersOf(configuration).filter((id) => id !== this.#deps.leaders.self);
    const { term, majority, revision } = comparison;
    const { self } = this.#deps.leaders;
    if (others.length === 0)
      return this.#deps.onRound(term, [{ id: self, capacity: consistencyCheck.capacity }]);
    comparison.round += 1;
    const { round } = comparison;
    const hasPage = isIdle(comparison, store) || round % ROUNDS_PER_PAGE === 0;
    const commandCount = checkpointFor(comparison.commands, store.commands);
    const request = {
      term,
      round,
      commandCount,
      start: byteStringToBytes(comparison.start),
      revision: hasPage ? revision : NO_REVISION,
      majority,
    };
    comparison.commands = store.commands;
    comparison.revision = store.revision;
    const [own, ...theirs] = await Promise.all([
      consistencyCheck.respond(request),
      ...others.map((id) => requestDigests(this.#deps, id, request)),
    ]);
    const responses = [{ ...own, id: self }, ...theirs];
    this.#deps.onRound(term, responses);
    const chain = majorityDigest(configuration, responses, "chain");
    const page = majorityDigest(configuration, responses, "page");
    comparison.majority = { round, chain, page };
    for (const response of theirs) this.#noteDivergence(response, { chain, page });
    // The next page starts where the leader's own page ends. A corrupt leader may pick the wrong
    // key, but it soon detects its corruption and steps down.
    if (own.page !== null) {
      if (comparison.start === FIRST_KEY) comparison.firstPageAt = request.commandCount;
      if (own.next === null) comparison.comparedAt = comparison.firstPageAt;
      comparison.start = own.next ?? FIRST_KEY;
    }
    const isStalemate =
      (chain === null && hasMismatch(responses, "chain")) ||
      (page === null && hasMismatch(responses, "page"));
    if (isStalemate) this.#deps.onStalemate(responses);
  }

  #noteDivergence({ id, chain, page, isQuarantined }: MemberDigests, majority: Digests): void {
    const differs = digestsDiffer(chain, majority.chain) || digestsDiffer(page, majority.page);
    if (differs || isQuarantined === true) {
      if (!this.#diverged.has(id)) this.#deps.consistencyCheck.noteDivergence();
      this.#diverged.add(id);
    } else if (chain !== null) this.#diverged.delete(id);
  }
}

/** Whether all pages were compared, and nothing was written since. */
function isIdle(comparison: Comparison | null, { commands }: Pick<KvStore, "commands">): boolean {
  return comparison?.comparedAt === commands;
}

/** Requests a member's digests. If it does not respond, the result has null digests. */
async function requestDigests(
  { calls, timeouts }: Pick<DivergenceDeps, "calls" | "timeouts">,
  id: NodeId,
  request: DigestRequest,
): Promise<MemberDigests> {
  const reply = await calls.digest(id, request, timeouts.peerMs).catch(asCallError);
  if (reply instanceof PeerCallError) return { id, chain: null, page: null, capacity: null };
  return { id, ...reply, isQuarantined: reply.capacity === null };
}

/** The digest that a majority of voters reported, or null if there is none. */
function majorityDigest(
  configuration: Configuration,
  responses: readonly MemberDigests[],
  of: keyof Digests,
): string | null {
  for (const { [of]: value } of responses) {
    const same = responses.filter((other) => other[of] === value);
    const votes = new Map(same.map(({ id }) => [id, true]));
    if (value !== null && tally(configuration, votes) === "won") return value;
  }
  return null;
}

function hasMismatch(responses: readonly MemberDigests[], of: keyof Digests): boolean {
  return new Set(responses.map((each) => each[of]).filter((value) => value !== null)).size > 1;
}
