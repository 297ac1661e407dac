/** Three nodes of a built program, in containers with a memory limit and no swap. */
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { basename, dirname } from "node:path";
import { promisify } from "node:util";
import { call } from "../support/client.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";

export const NODES = [0, 1, 2] as const;

export interface LimitedOptions {
  readonly mib: number;
  /** The path of the program's entry point. */
  readonly program: string;
  /** A folder of the host for `--backup-to`. */
  readonly backups?: string;
}

async function docker(...args: readonly string[]): Promise<string> {
  return (await promisify(execFile)("docker", args)).stdout.trim();
}

export class LimitedCluster {
  readonly #prefix = `quorate-memory-${randomBytes(4).toString("hex")}`;
  readonly #options: LimitedOptions;
  readonly #ports: readonly number[];
  readonly #started = new Set<number>();

  private constructor(options: LimitedOptions, ports: readonly number[]) {
    this.#options = options;
    this.#ports = ports;
  }

  static async create(options: LimitedOptions): Promise<LimitedCluster> {
    return new LimitedCluster(options, await freePorts(2 * NODES.length));
  }

  /** The name of a node's container and of its volume. */
  name(node: number): string {
    return `${this.#prefix}-${node}`;
  }

  url(node: number): string {
    return `http://127.0.0.1:${this.#ports[node % NODES.length]}`;
  }

  async start(node: number): Promise<void> {
    const { mib, program, backups } = this.#options;
    const peer = (of: number) => `127.0.0.1:${this.#ports[NODES.length + of]}`;
    await docker(
      "run",
      "--detach",
      "--network=host",
      `--name=${this.name(node)}`,
      `--memory=${mib}m`,
      `--memory-swap=${mib}m`,
      `--volume=${this.name(node)}:/data`,
      `--volume=${dirname(program)}:/app:ro`,
      ...(backups === undefined ? [] : [`--volume=${backups}:/backups`]),
      "node:26-bookworm-slim",
      "node",
      `/app/${basename(program)}`,
      "serve",
      `--name=n${node}`,
      "--data-dir=/data",
      ...(backups === undefined ? [] : ["--backup-to=/backups"]),
      `--client-listen=${new URL(this.url(node)).host}`,
      `--peer-listen=${peer(node)}`,
      `--initial-cluster=${NODES.map((each) => `n${each}=http://${peer(each)}`).join(",")}`,
    );
    this.#started.add(node);
  }

  async kill(node: number): Promise<void> {
    await this.assertRunning();
    this.#started.delete(node);
    await docker("rm", "--force", this.name(node));
  }

  log(node: number): Promise<string> {
    return docker("logs", this.name(node));
  }

  async eraseData(node: number): Promise<void> {
    await docker("volume", "rm", this.name(node));
  }

  async whilePaused(node: number, run: () => Promise<void>): Promise<void> {
    await docker("pause", this.name(node));
    await run();
    await docker("unpause", this.name(node));
  }

  /** Rejects if a node has ended without a call of `kill`. */
  async assertRunning(): Promise<void> {
    const format = "{{if not .State.Running}}{{.Name}}: {{json .State}}{{end}}";
    const names = [...this.#started].map((node) => this.name(node));
    const ended = await docker("inspect", "--format", format, ...names);
    if (ended !== "") throw new Error(`nodes have ended: ${ended}`);
  }

  /** Resolves when every node serves linearizable reads, and so has caught up. */
  async ready(): Promise<void> {
    const paths = ["/readyz", "/v1/kv?prefix=none"];
    for (const url of NODES.flatMap((node) => paths.map((path) => this.url(node) + path))) {
      const isServed = async () => {
        await this.assertRunning();
        return (await fetch(url, { method: "HEAD" }).catch(() => null))?.ok === true;
      };
      await until(`${url} is served`, isServed, { intervalMs: 500 });
    }
  }

  async status(): Promise<{ readonly leader: number; readonly quotaBytes: number }> {
    return until("a leader has set the quota", async () => {
      const { body } = await call(`${this.url(0)}/v1/status`);
      const { leader, space } = body as { leader: string | null; space: { quota: number | null } };
      if (leader === null || !space.quota) return null;
      return { leader: Number(leader.slice(1)), quotaBytes: space.quota };
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const names = NODES.map((node) => this.name(node));
    await docker("rm", "--force", ...names);
    await docker("volume", "rm", "--force", ...names);
  }
}
