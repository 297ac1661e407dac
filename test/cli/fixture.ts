/** A test fixture: a real cluster, and helpers that run CLI commands against it. */
import { onTestFinished } from "vitest";
import { Cluster, type ClusterOptions } from "../support/cluster.ts";
import { LONG_TIMEOUTS, stableCluster } from "../support/stable-leader.ts";
import { inProcess } from "./in-process.ts";
import { type RunOptions, quorate, type Result, CliProcess } from "./run.ts";

export const UNREACHABLE_URL = "http://127.0.0.1:1";

export class CliFixture {
  readonly cluster: Cluster;

  private constructor(cluster: Cluster) {
    this.cluster = cluster;
  }

  /** Starts a cluster, by default with one node. */
  static async start(
    options: ClusterOptions = { size: 1, settings: LONG_TIMEOUTS },
  ): Promise<CliFixture> {
    return new CliFixture(await Cluster.start(options));
  }

  /** Three nodes, led by n1 until the test changes that. */
  static async steady(): Promise<CliFixture> {
    return new CliFixture(await stableCluster());
  }

  get endpoints(): string {
    return this.cluster.members.map(({ url }) => url).join(",");
  }

  /** Runs a command in a child process until it exits. */
  run(args: readonly string[], given: RunOptions = {}): Promise<Result> {
    return quorate(args, { ...given, env: { QUORATE_ENDPOINTS: this.endpoints, ...given.env } });
  }

  /** Runs a command in the test's own process. See `inProcess` for the limits. */
  call(args: readonly string[], given: RunOptions = {}): Promise<Result> {
    return inProcess(args, { ...given, env: { QUORATE_ENDPOINTS: this.endpoints, ...given.env } });
  }

  /** Starts a command in a child process, which is killed when the test ends. */
  start(args: readonly string[], given: RunOptions = {}): CliProcess {
    const env = { QUORATE_ENDPOINTS: this.endpoints, ...given.env };
    const running = new CliProcess(args, { ...given, env });
    onTestFinished(() => running.kill());
    return running;
  }

  async end(): Promise<void> {
    await this.cluster[Symbol.asyncDispose]();
  }
}
