/** Starts, kills, pauses and stops the nodes of a test cluster. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { inspect } from "node:util";
import { TestNode } from "./node.ts";
import { claimPorts, type Ports } from "./ports.ts";

const POLL_MS = 25;
/** Long enough for a machine that starts many clusters at once. */
const WAIT_SECONDS = 120;

export class Cluster {
  /** The clusters that have not been stopped. They share one listener for the exit. */
  static readonly #open = new Set<Cluster>();

  readonly #folder = mkdtempSync(join(resolve(tmpdir()), "quorate-cluster-"));
  readonly #ports: Ports[] = [];
  readonly #nodes: TestNode[] = [];
  /** Operations run one at a time, in the order of their calls. */
  #queue: Promise<unknown> = Promise.resolve();
  #stopped: Promise<void> | null = null;

  static async start(count: number, flags: readonly string[]): Promise<Cluster> {
    const cluster = new Cluster();
    if (Cluster.#open.add(cluster).size === 1) process.on("exit", Cluster.#discardOpen);
    try {
      for (let number = 1; number <= count; number++) await cluster.#add(`n${number}`, flags);
      await cluster.restart();
      return cluster;
    } catch (error) {
      await cluster.stop();
      throw error;
    }
  }

  static #discardOpen(this: void): void {
    for (const cluster of Cluster.#open) {
      for (const node of cluster.#nodes) void node.kill();
      cluster.#deleteFolder();
    }
  }

  get endpoints(): string[] {
    return this.#nodes.map(({ clientUrl }) => clientUrl);
  }

  leader(): Promise<number> {
    return this.#enqueue(async () => this.#nodes.indexOf(await this.#waitForLeader()));
  }

  killLeader(): Promise<void> {
    return this.#enqueue(async () => (await this.#waitForLeader()).kill());
  }

  kill(index: number): Promise<void> {
    return this.#enqueue(() => this.#nodeAt(index).kill());
  }

  pause(index: number): Promise<void> {
    return this.#enqueue(() => this.#nodeAt(index).pause());
  }

  resume(index: number): Promise<void> {
    return this.#enqueue(async () => this.#nodeAt(index).resume());
  }

  restart(): Promise<void> {
    return this.#enqueue(async () => {
      for (const node of this.#nodes) {
        if (node.isRunning) node.resume();
        else node.start(this.#nodes);
      }
      for (const node of this.#nodes) {
        await this.#waitFor(
          () => this.#isReady(node),
          () => node.failure,
        );
      }
    });
  }

  /** An operation in progress fails at its next check, so this does not wait for a start. */
  stop(): Promise<void> {
    this.#stopped ??= this.#queue.then(async () => {
      this.#keepProcessAlive(true);
      await Promise.all(this.#nodes.map((node) => node.kill()));
      for (const { claim } of this.#ports) claim.close();
      Cluster.#open.delete(this);
      if (Cluster.#open.size === 0) process.off("exit", Cluster.#discardOpen);
      this.#deleteFolder();
    });
    return this.#stopped;
  }

  async #add(name: string, flags: readonly string[]): Promise<void> {
    const ports = await claimPorts();
    this.#ports.push(ports);
    this.#nodes.push(new TestNode({ name, folder: this.#folder, ports, flags }));
  }

  #nodeAt(index: number): TestNode {
    const node = Number.isInteger(index) ? this.#nodes[index] : undefined;
    if (node !== undefined) return node;
    const must = `a whole number from 0 to ${this.#nodes.length - 1}`;
    throw new TypeError(`index must be ${must}, not ${inspect(index)}`);
  }

  /** Throws if any node has ended, because the others may wait for it. */
  #isReady(node: TestNode): Promise<boolean> {
    const ended = this.#nodes.find(({ isRunning }) => !isRunning);
    if (ended !== undefined) throw new Error(ended.failure);
    return node.isReady();
  }

  #waitForLeader(): Promise<TestNode> {
    return this.#waitFor(
      () => this.#findLeader(),
      () => "the cluster has no leader",
    );
  }

  async #findLeader(): Promise<TestNode | false> {
    const running = this.#nodes.filter(({ isRunning, isPaused }) => isRunning && !isPaused);
    if (2 * running.length <= this.#nodes.length) {
      const count = `${running.length} of ${this.#nodes.length} nodes are running`;
      const remedy = this.#nodes.some(({ isPaused }) => isPaused) ? "resume()" : "restart()";
      throw new Error(`the cluster has no leader, because ${count}: call ${remedy} first`);
    }
    const answers = await Promise.all(running.map((node) => node.isLeader()));
    const [leader = false, ...others] = running.filter((_, at) => answers[at]);
    // A former leader may not know about its successor yet.
    return others.length === 0 && leader;
  }

  #enqueue<T>(operation: () => Promise<T>): Promise<T> {
    const done = this.#queue.then(async () => {
      this.#throwIfStopped();
      this.#keepProcessAlive(true);
      try {
        return await operation();
      } finally {
        this.#keepProcessAlive(false);
      }
    });
    this.#queue = done.catch(() => {});
    return done;
  }

  /** Test runners fake timers and clocks, but not `Atomics.waitAsync` or `process.uptime`. */
  async #waitFor<T>(check: () => Promise<T | false>, describeFailure: () => string): Promise<T> {
    const giveUpAt = process.uptime() + WAIT_SECONDS;
    const neverNotified = new Int32Array(new SharedArrayBuffer(4));
    while (process.uptime() < giveUpAt) {
      const result = await check();
      this.#throwIfStopped();
      if (result !== false) return result;
      await Atomics.waitAsync(neverNotified, 0, 0, POLL_MS).value;
    }
    throw new Error(`after ${WAIT_SECONDS} s, ${describeFailure()}`);
  }

  #throwIfStopped(): void {
    if (this.#stopped !== null) throw new Error("the cluster has been stopped");
  }

  /** Between operations, the process may exit. A forgotten `stop` then blocks no test run. */
  #keepProcessAlive(isBusy: boolean): void {
    for (const { claim } of this.#ports) {
      if (isBusy) claim.ref();
      else claim.unref();
    }
  }

  #deleteFolder(): void {
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 });
  }
}
