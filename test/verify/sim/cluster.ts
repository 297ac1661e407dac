/** A deterministic simulated cluster. A fault phase is followed by a check for liveness. */
import { setImmediate as othersHaveRun } from "node:timers/promises";
import { assert, must } from "../../../src/lib/assert.ts";
import { BOUNDARIES } from "../../support/aged-state.ts";
import { Prng } from "../../support/prng.ts";
import { NO_QUOTA } from "../../../src/core/kv/state.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { checkHistory } from "../checker/linearizable.ts";
import { checkWitness } from "../checker/witness.ts";
import { ageDisk } from "./aged-disk.ts";
import { drawChanges } from "./change-schedule.ts";
import { Checker } from "./checker.ts";
import { Clients } from "./clients.ts";
import { deposalOptions, drawDeposedLeaders, observeDeposedLeader } from "./deposed-leaders.ts";
import { EventQueue } from "./events.ts";
import { hasProgressed, hasConverged } from "./convergence.ts";
import { startFloods } from "./floods.ts";
import { Joining } from "./joining.ts";
import { Forger } from "./forger.ts";
import { Liveness, type LivenessDeps, livenessOptions } from "./liveness.ts";
import { MemberStates } from "./member-states.ts";
import { SimNetwork } from "./network.ts";
import { drawOptions, ELECTION_MS, type SwarmOptions } from "./options.ts";
import { Operators } from "./operators.ts";
import { TimeChecker } from "./time-checker.ts";
import { DurabilityChecker } from "./durability-checker.ts";
import { observeRaft } from "./raft-observer.ts";
import { RareStates } from "./rare-states.ts";
import { Restarts } from "./restarts.ts";
import { quotaAt } from "./quota.ts";
import {
  drawFills,
  drawResets,
  drawSchedule,
  drawShutdowns,
  nameCount,
  type ScheduledFault,
} from "./schedule.ts";
import { drawSlowdown, type Slowdown, SlowHardware } from "./slow-hardware.ts";
import { leaderOf, SimNode } from "./sim-node.ts";
import { Sessions } from "./sessions.ts";
import { SimServices } from "./sim-service.ts";
import { type RareState, RareStateCounter } from "./rare-state-counter.ts";
import { FaultInjector } from "./fault-injector.ts";
import { Watchers } from "./watchers.ts";

/** All inputs of a run. The same scenario always produces the same history. */
export interface Scenario {
  readonly seed: string;
  readonly options: SwarmOptions;
  readonly schedule: readonly ScheduledFault[];
  /** The counters start just below this number, instead of at zero. */
  readonly boundary?: number;
  /** Replaces the scheduled faults. */
  readonly slowdown?: Slowdown;
  /** After the scheduled faults, only a majority is healed. */
  readonly isLiveness?: boolean;
}

/** The statistics of a run. */
export interface SimResult {
  readonly events: number;
  readonly simulatedMs: number;
  /** The number of client operations. `answered` counts those that returned a result. */
  readonly operations: number;
  readonly answered: number;
  readonly leaders: number;
  readonly committed: number;
  readonly rare: readonly (readonly [RareState, number])[];
}

const TRACE_LINES = 50;
/** The percentage of runs in which an unauthenticated peer sends forged messages. */
const FORGERY_PERCENT = 30;
/** The percentage of liveness runs that end with an election that needs a recovered node. */
const RECOVERED_VOTER_PERCENT = 50;
const RECOVERY_TIMEOUT_MS = 60_000;
const QUIET_MS = 2_000;
const EVENTS_MAX = 5_000_000;
/** The step limit of the linearizability search, far above what any history has needed. */
const STEPS_MAX = 5_000_000;

/**
 * Derives a scenario from a seed. Seeds that end in 0 start below 2^31 or 2^32, in turn. Those that
 * end in 25, 35 and so on up to 95 run on slow hardware. Those that end in 3, or begin with
 * `liveness`, run in the liveness mode. Those that end in 17, 37, 57, 77 or 97 read at the
 * followers of deposed leaders.
 */
export function scenarioOf(seed: string): Scenario {
  const isLiveness = /^liveness|3$/.test(seed);
  const deposes = !isLiveness && /[13579]7$/.test(seed);
  const usual = drawOptions(new Prng(`${seed}/options`));
  const drawn = deposes ? deposalOptions(usual) : usual;
  const options = isLiveness ? livenessOptions(new Prng(`${seed}/liveness`), drawn) : drawn;
  if (!isLiveness && /[2-9]5$/.test(seed))
    return { seed, schedule: [], ...drawSlowdown(new Prng(`${seed}/slow`), options) };
  const troubles = drawSchedule(new Prng(`${seed}/trouble`), options);
  const changes = drawChanges(new Prng(`${seed}/members`), options);
  const fills = drawFills(new Prng(`${seed}/room`), options);
  const shutdowns = drawShutdowns(new Prng(`${seed}/shutdowns`), options);
  const deposals = deposes ? drawDeposedLeaders(new Prng(`${seed}/deposed`), options) : [];
  const resets = drawResets(new Prng(`${seed}/resets`), options);
  const [, tens] = /(\d)0$/.exec(seed) ?? [];
  const aged = tens !== undefined && { boundary: BOUNDARIES[Number(tens) % 2] };
  const schedule = [...troubles, ...changes, ...fills, ...shutdowns, ...deposals, ...resets];
  return { seed, options, ...aged, schedule, isLiveness };
}

export class SimCluster {
  readonly scenario: Scenario;
  private readonly lines: string[];
  readonly events = new EventQueue();
  /** One per node name, including names that no machine currently uses. */
  readonly nodes: readonly SimNode[];
  /** The nodes that currently have a machine. Clients send requests only to these. */
  private readonly present: SimNode[] = [];
  private readonly network: SimNetwork;
  private readonly checker: Checker;
  private readonly times = new TimeChecker();
  private readonly promises: DurabilityChecker;
  private readonly rareStates: RareStates;
  private readonly memberStates: MemberStates;
  private readonly operators: Operators;
  private readonly services: SimServices;
  private readonly clients: Clients;
  private readonly sessions: Sessions;
  private readonly watchers: Watchers;
  private readonly troubles: FaultInjector;
  private readonly sometimes = new RareStateCounter();
  private readonly restarts = new Restarts(this.sometimes);
  private readonly keepTrace: boolean;

  /** `lines` receives the latest trace lines, or all of them if `trace` is set. */
  constructor(
    scenario: Scenario,
    { trace: keepTrace, lines }: { readonly trace: boolean; readonly lines: string[] },
  ) {
    const { seed, options, schedule, boundary, isLiveness } = scenario;
    this.scenario = scenario;
    this.lines = lines;
    this.keepTrace = keepTrace;
    const { events, sometimes } = this;
    const trace = (line: string) => this.trace(line);
    const network = new SimNetwork(events, new Prng(`${seed}/network`), { options, sometimes });
    this.network = network;
    this.checker = new Checker(options.nodes, () =>
      sometimes.saw("an entry that a majority had on disk was replaced"),
    );
    this.promises = new DurabilityChecker();
    this.services = new SimServices({
      events,
      network,
      electionMs: ELECTION_MS,
      capacity: ({ headroom }) =>
        isLiveness ? { ...NO_QUOTA, isDiskLow: headroom.isLow } : quotaAt(events.now, options),
      probesReads: isLiveness,
    });
    this.nodes = this.makeNodes(network, trace);
    this.updatePresent();
    const { present } = this;
    const { nodes, checker, services } = this;
    const { configurations } = checker;
    this.rareStates = new RareStates(present, sometimes);
    this.memberStates = new MemberStates(configurations, sometimes);
    const joining = new Joining({
      events,
      random: new Prng(`${seed}/joining`),
      nodes,
      configurations,
      sometimes,
      onPresent: () => this.updatePresent(),
    });
    const operators = new Operators({ nodes, checker, network, joining, sometimes, trace });
    this.operators = operators;
    const troubled = { schedule, events, network, nodes, configurations, operators };
    const { restarts } = this;
    const readAt = (node: SimNode): void => this.clients.probe(node, "get", () => {});
    this.troubles = new FaultInjector({ ...troubled, restarts, readAt, sometimes, trace });
    const told = { events, nodes: present, services, sometimes };
    const randomOf = (what: string) => new Prng(`${seed}/${what}`);
    this.clients = new Clients({ ...told, random: randomOf("clients"), options, trace });
    const { clients } = this;
    startFloods({ events, nodes: present, clients, random: randomOf("floods") });
    this.sessions = new Sessions({ ...told, random: randomOf("sessions") });
    this.watchers = new Watchers({ ...told, random: randomOf("watchers") });
    for (const node of present) {
      if (boundary) checker.initialIndex = ageDisk(node, boundary, configurations.founding);
      node.start();
    }
    const lies = randomOf("lies");
    if (lies.chance(FORGERY_PERCENT)) new Forger({ events, random: lies, network, nodes }).start();
  }

  private makeNodes(network: SimNetwork, trace: (line: string) => void): readonly SimNode[] {
    const { events, sometimes } = this;
    const { seed, options } = this.scenario;
    const { configurations } = this.checker;
    const names = Array.from({ length: nameCount(options) }, (_, i) => `n${i + 1}` as NodeId);
    const ids = names.slice(0, options.nodes);
    const { leaseMs } = options;
    const shared = { ids, leaseMs, seed, options, events, network, sometimes, trace };
    const nodes = names.map(
      (id) =>
        new SimNode({
          ...shared,
          id,
          onEvent: (node) => this.checkNode(node),
          onStart: (node, life) => {
            this.promises.start(node, life);
            observeRaft(life.raft, configurations, sometimes);
            observeDeposedLeader(life, this.present, sometimes);
            this.services.start(node, life);
            this.restarts.start(
              node,
              life,
              must(this.services.serviceOf(node), "the node has no service"),
            );
            this.watchers.start(life);
          },
          onSend: (node, message) => this.promises.sent(node, message),
          onChange: (node, now) => this.services.changed(node, now),
          onDeath: (node) => this.troubles.died(node),
        }),
    );
    const rates = new Prng(`${seed}/clocks`);
    for (const node of nodes) node.clock.rate = rates.pick(options.clockRates);
    return nodes;
  }

  /** Runs all checks after an event that may have changed the node. */
  private checkNode(node: SimNode): void {
    this.checker.check(node);
    const { role, log } = node.life.raft.core;
    const rate = Math.max(...this.scenario.options.clockRates);
    if (role.kind === "leader") this.times.check(log, this.events.now * rate);
    this.promises.afterEvent(node);
    this.restarts.afterEvent(node);
    this.rareStates.observe(node);
    this.memberStates.observe(node);
    this.operators.afterEvent();
    this.troubles.afterEvent(node);
  }

  private updatePresent(): void {
    const present = this.nodes.filter(({ isPresent }) => isPresent);
    this.present.splice(0, this.present.length, ...present);
  }

  /** Runs the whole scenario. Rejects if an invariant is violated. */
  async run(): Promise<SimResult> {
    await this.runFaults();
    this.troubles.end();
    if (this.scenario.isLiveness) await this.runLastingFaults();
    await this.runUntilProgress();
    await this.readAll();
    await this.runUntilConverged();
    await this.checkWatches();
    this.checkHistory();
    const { operations } = this.clients;
    const { leaders, committed } = this.checker;
    return {
      events: this.events.count,
      simulatedMs: this.events.now,
      operations: operations.length,
      answered: operations.filter(({ out }) => out !== undefined).length,
      leaders,
      committed: committed - this.checker.initialIndex,
      rare: [...this.sometimes.counts],
    };
  }

  private runFaults(): Promise<void> {
    const { nodes, events, sometimes } = this;
    const { seed, slowdown, options } = this.scenario;
    if (slowdown === undefined) return this.runWhile(() => events.now < options.trouble.lastsMs);
    const random = new Prng(`${seed}/slow steps`);
    const runWhile = (shouldContinue: () => boolean) => this.runWhile(shouldContinue);
    return new SlowHardware({ slowdown, nodes, events, random, sometimes, runWhile }).run();
  }

  private async runLastingFaults(): Promise<void> {
    const { nodes, events, network, operators, services, clients, sessions, sometimes } = this;
    const parts = { nodes, events, network, operators, services, clients, sessions, sometimes };
    const deps: LivenessDeps = {
      ...parts,
      configurations: this.checker.configurations,
      random: new Prng(`${this.scenario.seed}/lasting faults`),
      trace: (line) => this.trace(line),
      runWhile: (shouldContinue) => this.runWhile(shouldContinue),
      mayLose: (node) => this.troubles.mayLose(node),
    };
    await new Liveness(deps).run();
    this.troubles.end();
    if (!deps.random.chance(RECOVERED_VOTER_PERCENT)) return;
    // A slow sync outlasts its fault, and its node is not healthy until then.
    await this.runWhile(() => nodes.some(({ diskFaults }) => events.now < diskFaults.slowUntil));
    await this.runUntilProgress();
    await new Liveness(deps).runWithRecoveredVoter();
    this.troubles.end();
  }

  private async runWhile(shouldContinue: () => boolean): Promise<void> {
    while (shouldContinue()) {
      assert(this.events.step(), "the event queue is empty");
      assert(this.events.count < EVENTS_MAX, "the event limit was exceeded");
      if (!this.services.hasSettled) continue;
      // Run pending promise callbacks before the next event, to keep the run deterministic.
      this.services.hasSettled = false;
      await othersHaveRun();
      this.sessions.check();
      this.services.check();
    }
  }

  /** Liveness: all voters must apply new writes after the fault phase. */
  private async runUntilProgress(): Promise<void> {
    const deadline = this.events.now + RECOVERY_TIMEOUT_MS;
    const target = this.checker.committed + 5;
    await this.runWhile(() => !hasProgressed(this.nodes, target) && this.events.now <= deadline);
    const timeouts = RECOVERY_TIMEOUT_MS / ELECTION_MS;
    const isReached = hasProgressed(this.nodes, target);
    assert(isReached, () => `no progress ${timeouts} election timeouts after the faults ended`);
  }

  private async runUntilConverged(): Promise<void> {
    // A lone voter can write far more entries than the smallest window lets a learner copy.
    const { appendEntriesMax, windowMessages, delayMaxMs } = this.scenario.options;
    const entries = this.checker.committed - this.checker.initialIndex;
    const copyMs = (2 * delayMaxMs * entries) / (appendEntriesMax * windowMessages);
    const deadline = this.events.now + Math.max(RECOVERY_TIMEOUT_MS, copyMs);
    await this.runWhile(() => !hasConverged(this.nodes) && this.events.now <= deadline);
    assert(hasConverged(this.nodes), "the members did not converge");
  }

  /** Ends the history with a read of every key, which exposes lost acknowledged writes. */
  private async readAll(): Promise<void> {
    const deadline = this.events.now + RECOVERY_TIMEOUT_MS;
    let hasRead = false;
    this.clients.stop();
    this.sessions.stop();
    this.clients.readAll(must(leaderOf(this.nodes), "there is no leader"), () => {
      hasRead = true;
    });
    await this.runWhile(() => !hasRead && this.events.now <= deadline);
    assert(hasRead, "keys cannot be read after the faults ended");
  }

  /** Waits for watchers to receive all events that their nodes have applied, then checks them. */
  private async checkWatches(): Promise<void> {
    const revisionOf = ({ life }: SimNode) => life?.store.revision ?? 0;
    const known = new Map(this.nodes.map((node) => [node, revisionOf(node)]));
    const until = this.events.now + QUIET_MS;
    await this.runWhile(() => this.events.now < until);
    this.watchers.check(known);
  }

  /** Invariant I13: checks linearizability by revision order, and then by a search per key. */
  private checkHistory(): void {
    const { operations } = this.clients;
    const contradiction = checkWitness(operations);
    assert(contradiction === null, () => {
      const involved = contradiction?.operations.map((each) => JSON.stringify(each));
      return `not linearizable: ${contradiction?.what}: ${involved?.join("; ")}`;
    });
    const verdict = checkHistory(operations, { stepsMax: STEPS_MAX });
    assert(verdict.verdict === "ok", () => `no order explains the history: ${verdict.verdict}`);
  }

  private trace(line: string): void {
    this.lines.push(`${this.events.now} ${line}`);
    if (!this.keepTrace && this.lines.length > TRACE_LINES) this.lines.shift();
  }
}
