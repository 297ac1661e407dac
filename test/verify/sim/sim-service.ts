/**
 * Runs the production service on simulated nodes, for client requests and peer calls.
 *
 * The service uses promises, whose callbacks run outside the event queue. To keep runs
 * deterministic, any code that may settle a promise sets `hasSettled`, and the simulator then runs
 * all pending callbacks before the next event.
 */
import { assert, must } from "../../../src/lib/assert.ts";
import type { ReadIndexRequest } from "../../../src/core/driver/forwarded-reads.ts";
import type { Quota } from "../../../src/core/kv/commands/command.ts";
import { FORMAT } from "../../../src/core/kv/format.ts";
import type { RaftStatus } from "../../../src/core/raft/status.ts";
import type { Clock, Millis } from "../../../src/lib/clock.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import {
  acceptForward,
  acceptMembershipRequest,
  acceptRead,
  type LeaderNode,
} from "../../../src/service/leader/leader-rpc.ts";
import { sharedSettingsFor } from "../../support/shared-settings.ts";
import type { NodeReport } from "../../../src/net/peer/wire/report-codec.ts";
import { DivergenceCheck } from "../../../src/service/consistency/divergence.ts";
import type { ConsistencyCheck } from "../../../src/service/consistency/consistency-check.ts";
import { KvService } from "../../../src/service/kv-service.ts";
import type { KvServiceDeps, ServedNode } from "../../../src/service/service-parts.ts";
import { LeaderWatch } from "../../../src/service/leader/leader-watch.ts";
import { PEER_CALLS, type PeerCalls } from "../../../src/net/peer/wire/peer-calls.ts";
import { PeerCallError } from "../../../src/net/peer/sending/peer-link.ts";
import { STREAMED_CALL_BYTES_MAX } from "../../../src/net/peer/wire/protocol.ts";
import { timeoutsFor } from "../../../src/lib/timeouts.ts";
import type { EventQueue } from "./events.ts";
import type { Payload } from "./links.ts";
import type { SimNetwork } from "./network.ts";
import type { SimProcess, SimNode } from "./sim-node.ts";

export interface SimServicesDeps {
  readonly events: EventQueue;
  readonly network: SimNetwork;
  readonly electionMs: number;
  /** Replaces the small limits of the service. */
  readonly limits?: Partial<KvServiceDeps["limits"]>;
  /** The current storage quota of each node. */
  readonly capacity: (life: SimProcess) => Quota;
  /** Whether nodes run the read probe, on which their readiness depends. */
  readonly probesReads?: boolean;
  /** Returns Unix milliseconds. If omitted, revisions have no times. */
  readonly wallClock?: (node: SimNode) => number;
}

interface Served {
  readonly generation: number;
  readonly service: KvService;
  readonly leaders: LeaderWatch;
}

/** Small enough to trigger compaction in a run of a few seconds. */
const RETENTION = { ageMs: 2_000, bytesMax: 2_000 };

/** The services of all running nodes. */
export class SimServices {
  /** Set when a promise may have settled since the simulator last cleared this flag. */
  hasSettled = false;
  /** Reports of divergence. No simulated state diverges, so each is a false positive. */
  private readonly divergenceReports: string[] = [];
  private staleRead: string | null = null;
  private readonly deps: SimServicesDeps;
  private readonly served = new Map<NodeId, Served>();
  private readonly nodes = new Map<NodeId, SimNode>();

  constructor(deps: SimServicesDeps) {
    this.deps = deps;
  }

  /** Starts the service of a newly started process. */
  start(node: SimNode, life: SimProcess): void {
    this.nodes.set(node.id, node);
    const { generation } = node;
    const clock = this.clockOf(node);
    const leaders = new LeaderWatch(node.id);
    const watched = this.watched(life);
    const calls = this.callsOf(node, generation);
    const { store } = life;
    const service = new KvService({
      node: watched,
      store,
      calls,
      leaders,
      clock,
      limits: {
        // With this window, a few concurrent writes wait in the queue.
        writes: { writesMax: 100, bytesMax: 1_000_000, windowBytesMin: 200 },
        electionMs: this.deps.electionMs,
        callTimeoutMs: 4 * this.deps.electionMs,
        retention: RETENTION,
        valueBytesMax: 1_000_000,
        requestsPerSecond: null,
        ...this.deps.limits,
      },
      clientUrlOf: () => null,
      peerUrlOf: () => null,
      scrubStatus: () => life.scrub.counters(),
      capacity: () => this.deps.capacity(life),
      sharedSettings: () => sharedSettingsFor(this.deps.capacity(life).bytes),
      formatOf: () => FORMAT,
      wallClock: this.deps.wallClock && (() => this.deps.wallClock(node)),
      warn: (line) => node.trace(`${node.id} ${line}`),
      audit: null,
      signedTokens: null,
    });
    this.served.set(node.id, { generation, service, leaders });
    node.onJob = this.settles(() => {});
    service.start(life.jobs);
    if (this.deps.probesReads) service.whenCaughtUp(() => service.lag.startProbe(life.jobs));
    const { consistencyCheck } = service;
    consistencyCheck.onCorruption((where) => this.divergenceReports.push(`${node.id} ${where}`));
    new DivergenceCheck({
      node: watched,
      store,
      calls,
      leaders,
      consistencyCheck,
      onRound: (term, responses) => service.onRound(term, responses),
      timeouts: service.timeouts,
      onStalemate: (answers) => this.divergenceReports.push(JSON.stringify(answers)),
    }).start(life.jobs);
  }

  /** Throws if any node has reported divergence, or has granted a stale read index. */
  check(): void {
    assert(this.staleRead === null, () => `stale read: ${this.staleRead}`);
    const [first] = this.divergenceReports;
    assert(first === undefined, () => `a correct state was reported as corrupt: ${first}`);
  }

  changed(node: SimNode, now: RaftStatus): void {
    this.hasSettled = true;
    this.of(node)?.leaders.update(now);
  }

  /** Returns null if the process is down. */
  serviceOf(node: SimNode): KvService | null {
    return this.of(node)?.service ?? null;
  }

  private of({ id, generation, life }: SimNode): Served | null {
    const served = this.served.get(id);
    return life !== null && served?.generation === generation ? served : null;
  }

  private settles<Args extends readonly unknown[]>(run: (...args: Args) => void) {
    return (...args: Args): void => {
      this.hasSettled = true;
      run(...args);
    };
  }

  private watched({ node }: SimProcess): ServedNode {
    return {
      status: () => node.status(),
      clusterTime: () => node.clusterTime(),
      backlog: node.backlog,
      submit: (data, taken, isUrgent) => node.submit(data, this.settles(taken), isUrgent),
      whenApplied: (position, done) =>
        node.whenApplied(
          position,
          this.settles((outcome) => done(outcome)),
        ),
      readIndex: (done, proof) => node.readIndex(this.settles(done), proof),
      forwardedReads: node.forwardedReads,
      whenReached: (index, done) => node.whenReached(index, this.settles(done)),
      change: (changes, taken) => node.change(changes, this.settles(taken)),
      transfer: (target, begun, handover) => node.transfer(target, this.settles(begun), handover),
      currentMembers: () => node.currentMembers(),
      entryStatus: (position) => node.entryStatus(position),
      awaitCommit: (peer, index) => node.awaitCommit(peer, index),
      freeze: () => node.freeze(),
      saveSnapshot: (done) => node.saveSnapshot(this.settles(done)),
    };
  }

  /** The clock of the current process. Its timers are dropped when the process exits. */
  clockOf(node: SimNode): Clock {
    const { events } = this.deps;
    const { generation } = node;
    return {
      now: () => (events.now * node.clock.rate) as Millis,
      after: (ms, run) => {
        let isWanted = true;
        const due = () =>
          node.run(
            generation,
            this.settles(() => isWanted && run()),
          );
        events.after(ms / node.clock.rate, () => isWanted && due());
        return () => {
          isWanted = false;
        };
      },
      defer: (run) => events.after(0, () => node.run(generation, this.settles(run))),
    };
  }

  private callsOf(
    node: SimNode,
    generation: number,
  ): KvServiceDeps["calls"] & Pick<PeerCalls, "digest"> {
    const call = <Reply>(
      peer: NodeId,
      timeoutMs: number,
      ask: (asked: LeaderNode, consistencyCheck: ConsistencyCheck) => Promise<Reply>,
    ) => this.call({ node, generation, peer, timeoutMs, ask });
    return {
      forward: (peer, proposals, timeoutMs) => {
        const ask = (asked: LeaderNode) => acceptForward(asked, { from: node.id, proposals });
        return this.call({ node, generation, peer, timeoutMs, ask, proposals });
      },
      readIndex: (peer, request, timeoutMs) => {
        const ask = this.readIndexHandler(node.id, peer, request);
        return this.call({ node, generation, peer, timeoutMs, ask, mayRepeat: true });
      },
      members: (peer, request, timeoutMs) =>
        call(peer, timeoutMs, (asked) =>
          acceptMembershipRequest(asked, { from: node.id, request }),
        ),
      commitIndex: (peer, _request, timeoutMs) =>
        call(peer, timeoutMs, async (asked) => asked.status().committed),
      renew: (peer, renewals, timeoutMs) =>
        call(peer, timeoutMs, () => this.serviceOf(this.nodes.get(peer)).renewer.accept(renewals)),
      lateWrites: (peer, forwardsSlowly, timeoutMs) =>
        call(peer, timeoutMs, async () =>
          this.serviceOf(this.nodes.get(peer)).placement.onLateWrites(node.id, forwardsSlowly),
        ),
      catchUp: () => Promise.reject(new Error("simulated clients never change permissions")),
      digest: (peer, request, timeoutMs) =>
        call(peer, timeoutMs, (_asked, consistencyCheck) => consistencyCheck.respond(request)),
      report: (peer, _request, timeoutMs) =>
        call(peer, timeoutMs, async () => {
          const { memberSettings, placement } = this.serviceOf(this.nodes.get(peer));
          return { settings: memberSettings.own, handicaps: placement.handicaps } as NodeReport;
        }),
    };
  }

  /** Checks each read index directly, because a client rarely reads the key that it misses. */
  private readIndexHandler(from: NodeId, to: NodeId, request: ReadIndexRequest) {
    const commits = [...this.nodes.values()].map(({ life }) => life?.raft.core.log.committed ?? 0);
    const committed = Math.max(...commits);
    return async (asked: LeaderNode) => {
      const reply = await acceptRead(asked, from, request);
      if (reply.type === "confirmed" && reply.index < committed)
        this.staleRead ??= `${to} gave ${from} index ${reply.index}, which misses ${committed}`;
      return reply;
    };
  }

  /** How forwarded writes cross limited links. Their timeout starts when they have arrived. */
  private payloadOf(
    proposals: readonly Uint8Array[] | undefined,
    onExpired: () => void,
  ): Payload | undefined {
    if (proposals === undefined || this.deps.network.links === null) return undefined;
    const bytes = proposals.reduce((sum, { length }) => sum + length, 0);
    if (bytes <= STREAMED_CALL_BYTES_MAX) return { bytes, lane: "main" };
    if (!PEER_CALLS.forward.mustNotBeLate(proposals)) return { bytes, lane: "request" };
    const limit = { ms: timeoutsFor(this.deps.electionMs).requestMs, onExpired };
    return { bytes, lane: "request", limit };
  }

  /** The request or the response may be lost. */
  private call<Reply>(call: Call<Reply>): Promise<Reply> {
    const { node, generation, peer, timeoutMs, ask, mayRepeat } = call;
    const { network, events } = this.deps;
    return new Promise((resolve, reject) => {
      const fail = (text: string, sent: boolean) => () =>
        node.run(
          generation,
          this.settles(() => reject(new PeerCallError(peer, text, { sent }))),
        );
      if (!network.isConnected(peer)) return events.after(1, fail("no connection", false));
      const onTimeout = fail("the request timed out", true);
      const payload = this.payloadOf(call.proposals, onTimeout);
      if (payload === undefined) events.after(timeoutMs, onTimeout);
      const answer = (reply: Reply) =>
        network.deliver(
          peer,
          node.id,
          () =>
            node.run(
              generation,
              this.settles(() => resolve(reply)),
            ),
          { once: true },
        );
      if (node.generation !== generation) return;
      const sender = node.presents();
      network.deliver(
        node.id,
        peer,
        (receiver) => {
          if (payload !== undefined) events.after(timeoutMs, onTimeout);
          const other = this.nodes.get(peer);
          const asked = other?.life;
          if (other === undefined || !asked) return;
          const { consistencyCheck } = must(
            this.serviceOf(other),
            "the running node has no service",
          );
          const watched = {
            ...this.watched(asked),
            awaitCommit: asked.node.awaitCommit.bind(asked.node),
          };
          receiver.admit(
            sender,
            this.settles(() => void ask(watched, consistencyCheck).then(answer)),
          );
        },
        { once: !mayRepeat, payload },
      );
    });
  }
}

interface Call<Reply> {
  readonly node: SimNode;
  readonly generation: number;
  readonly peer: NodeId;
  readonly timeoutMs: number;
  /** Whether the network may duplicate the request. */
  readonly mayRepeat?: boolean;
  readonly proposals?: readonly Uint8Array[];
  readonly ask: (asked: LeaderNode, consistencyCheck: ConsistencyCheck) => Promise<Reply>;
}
