/** A simulated cluster with the limits of production, links of limited bandwidth, and writers. */
import { must } from "../../../src/lib/assert.ts";
import { ServiceError } from "../../../src/net/request/errors.ts";
import { raftOptions } from "../../../src/server/config/sizing.ts";
import { serviceLimits } from "../../../src/service/limits.ts";
import { Checker } from "./checker.ts";
import { type LinkShape, SimLinks } from "./links.ts";
import type { SimOptions } from "./options.ts";
import { RareStateCounter } from "./rare-state-counter.ts";
import { ReliableCluster, TIMEOUT_MS } from "./reliable-cluster.ts";
import { leaderOf, type SimNode } from "./sim-node.ts";

interface RuleOptions extends Partial<SimOptions> {
  /** If false, no leader hands over because its link is slow. */
  readonly slowLinkHandover?: boolean;
}

export interface LinkClusterOptions extends RuleOptions {
  readonly nodes: number;
  readonly electionMs: number;
  readonly trace: (line: string) => void;
}

/** Starts the cluster of a seed. Its nodes take snapshots only if `given` sets a limit for that. */
export type StartCluster = (given?: RuleOptions) => Promise<LinkCluster>;

export interface Write {
  readonly sentAt: number;
  /** Null until the write has ended. */
  isStored: boolean | null;
  /** False for a write that may fail even in a healthy cluster. */
  readonly isUsual: boolean;
}

const GIB = 2 ** 30;

export class LinkCluster extends ReliableCluster {
  readonly links = new SimLinks(this.events);
  readonly checker: Checker;
  readonly writes: Write[] = [];
  readonly sometimes = new RareStateCounter();
  /** The times of the elections after the first. */
  readonly electedAt: number[] = [];

  constructor(seed: string, options: LinkClusterOptions) {
    const { electionMs, trace, slowLinkHandover = true, ...given } = options;
    const config = { heartbeatMs: 100, electionMs, leaseDrift: null };
    const raft = { ...raftOptions(config), logBytesMax: GIB };
    const storage = { snapshotEntries: GIB, snapshotLogBytes: GIB, segmentBytesMax: 100_000 };
    const { writes } = serviceLimits(electionMs, {}, GIB);
    const limits = { writes, valueBytesMax: GIB, slowLinkHandover };
    super(seed, { raft, ...storage, ...given }, limits);
    this.network.links = this.links;
    this.checker = new Checker(given.nodes);
    this.trace = (line) => trace(`${this.events.now} ${line}`);
  }

  protected override onEvent(node: SimNode): void {
    this.checker.check(node);
    if (this.checker.leaders > this.electedAt.length + 1) this.electedAt.push(this.events.now);
  }

  get leader(): SimNode {
    return must(leaderOf(this.nodes), "there is no leader");
  }

  get hasFailedWrites(): boolean {
    return this.writes.some(({ isStored }) => isStored === false);
  }

  async start(): Promise<void> {
    for (const node of this.nodes) node.start();
    const isServing = () => this.nodes.every(({ life }) => life?.store.commands > 0);
    await this.runUntil("the first command", 20_000, isServing);
    await this.runFor(this.random.between(1_000, 3_000));
  }

  shape(nodes: readonly SimNode[], shape: LinkShape): void {
    this.trace(`the links of ${nodes.map(({ id }) => id).join(" ")}: ${JSON.stringify(shape)}`);
    for (const { id } of nodes) this.links.shapes.set(id, shape);
  }

  /** Cuts all links between these nodes, in both directions. */
  cutBetween(nodes: readonly SimNode[]): void {
    const ids = nodes.map(({ id }) => id);
    this.trace(`the links between ${ids.join(" ")} are cut`);
    this.network.partition(ids.flatMap((from) => ids.map((to) => `${from}>${to}`)));
  }

  /** Makes a linearizable read, and calls `onServed` if it succeeds. */
  read(node: SimNode, onServed: () => void): void {
    this.services.hasSettled = true;
    const onError = (error: unknown) => error instanceof ServiceError || this.errors.push(error);
    const call = { ...this.call(), consistency: "linearizable", minRevision: null };
    void this.services.serviceOf(node).reads.get("key", null, call).then(onServed, onError);
  }

  write(node: SimNode, bytes: number, options = {}): Write {
    const { onEnd = () => {}, timeoutMs = TIMEOUT_MS, isUsual = true, key = "key" } = options;
    const write: Write = { sentAt: this.events.now, isStored: null, isUsual };
    this.writes.push(write);
    const value = new Uint8Array(bytes);
    const put = { type: "put", key, value, conditions: [], returnPrevious: false };
    this.services.hasSettled = true;
    const onError = (error: unknown) => {
      const isExpected = error instanceof ServiceError && this.events.now > write.sentAt;
      if (!isExpected) this.errors.push(error);
      write.isStored = false;
    };
    void this.services
      .serviceOf(node)
      .write(put, this.call(timeoutMs))
      .then(({ ok }) => (write.isStored = ok), onError)
      .then(onEnd);
    return write;
  }

  /** Writes at a fixed rate, at these nodes in turn. */
  writeEvery(intervalMs: number, bytes: number, nodes: readonly SimNode[], timeoutMs = TIMEOUT_MS) {
    const next = (count: number) => {
      this.write(nodes[count % nodes.length], bytes, { timeoutMs });
      this.events.after(intervalMs, () => next(count + 1));
    };
    next(0);
  }

  /** A client that sends its next write when the last one has ended. */
  writeInLoop(bytes: number, node: SimNode): void {
    const onEnd = () => this.events.after(1, () => this.writeInLoop(bytes, node));
    this.write(node, bytes, { onEnd });
  }
}
