/**
 * One node of a test cluster. It is observed through its metrics port, which works with any log
 * settings, and needs neither TLS nor credentials.
 */
import { join } from "node:path";
import { Child, compileCacheFolder } from "./child.ts";
import { HOST, type Ports } from "./ports.ts";

/** What a process needs to run, and the credentials for flags that name an S3 bucket. */
const INHERITED = /^(PATH|HOME|TZ|SYSTEMROOT|(DY)?LD_LIBRARY_PATH|ELECTRON_RUN_AS_NODE|AWS_\w+)$/i;
const LINES_MAX = 20;

export interface NodeOptions {
  readonly name: string;
  /** The folder of the cluster. */
  readonly folder: string;
  readonly ports: Ports;
  readonly flags: readonly string[];
}

export class TestNode {
  readonly name: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  readonly #options: NodeOptions;
  #child: Child | null = null;
  #ending = "";
  /** The last lines of the output, without routine log messages. */
  #lines: string[] = [];

  constructor(options: NodeOptions) {
    const { name, ports, flags } = options;
    this.#options = options;
    this.name = name;
    this.clientUrl = `${schemeOf(flags, "--")}://${HOST}:${ports.client}`;
    this.peerUrl = `${schemeOf(flags, "--peer-")}://${HOST}:${ports.peer}`;
  }

  get isRunning(): boolean {
    return this.#child !== null;
  }

  get isPaused(): boolean {
    return this.#child?.isPaused ?? false;
  }

  /** Describes a node that has ended or is not ready, with its own messages. */
  get failure(): string {
    const state = this.isRunning ? "is not ready" : `has ended with ${this.#ending}`;
    return [`the Quorate node ${this.name} ${state}`, ...this.#lines].join("\n");
  }

  start(members: readonly TestNode[]): void {
    const { name, folder, ports, flags } = this.#options;
    const args = [
      "serve",
      `--name=${name}`,
      `--data-dir=${join(folder, name)}`,
      `--client-listen=${HOST}:${ports.client}`,
      `--peer-listen=${HOST}:${ports.peer}`,
      `--metrics-listen=${HOST}:${ports.metrics}`,
      `--initial-cluster=${members.map((member) => `${member.name}=${member.peerUrl}`).join()}`,
      // Another test's cluster may still call a stopped node that had this port and this name.
      "--ignore-callers=all",
      ...flags,
    ];
    this.#lines = [];
    const onLine = (line: string): void => {
      this.#lines = [...this.#lines, ...messagesOf(line)].slice(-LINES_MAX);
    };
    const child = new Child(args, { env: environment(), onLine, temporaryFolder: folder });
    child.unref();
    this.#child = child;
    void child.ended.then((ending) => {
      this.#child = null;
      this.#ending = ending;
    });
  }

  async kill(): Promise<void> {
    await this.#child?.end("SIGKILL");
  }

  pause(): Promise<void> {
    return this.#runningChild().pause();
  }

  resume(): void {
    this.#runningChild().resume();
  }

  async isReady(): Promise<boolean> {
    if ((await this.#get("/readyz")) === null) return false;
    // A new cluster serves for a moment before its leader has set the quota.
    const hasQuota = this.#options.flags.some((flag) => /^--(disk-)?quota-bytes/.test(flag));
    return !hasQuota || this.#hasMetric(/^etcd_server_quota_backend_bytes \d/m);
  }

  isLeader(): Promise<boolean> {
    return this.#hasMetric(/^etcd_server_is_leader 1$/m);
  }

  async #hasMetric(line: RegExp): Promise<boolean> {
    return line.test((await this.#get("/metrics")) ?? "");
  }

  /** Resolves to the body of a successful response, or else to null. */
  async #get(path: string): Promise<string | null> {
    return this.#child?.probe(`http://${HOST}:${this.#options.ports.metrics}${path}`) ?? null;
  }

  #runningChild(): Child {
    if (this.#child !== null) return this.#child;
    throw new Error(`the Quorate node ${this.name} is not running: call restart() first`);
  }
}

/** A port uses TLS if the flags give it a certificate. */
function schemeOf(flags: readonly string[], prefix: string): "http" | "https" {
  const certificate = new RegExp(`(^| )${prefix}(cert-file|auto-tls(?![= ]false))`);
  return certificate.test(flags.join(" ")) ? "https" : "http";
}

function environment(): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(([name]) => INHERITED.test(name));
  return {
    ...Object.fromEntries(inherited),
    NODE_COMPILE_CACHE: compileCacheFolder(),
    // Node.js passes this variable on unless it is listed.
    NODE_V8_COVERAGE: undefined,
  };
}

/** Returns the message of a JSON log line if it reports a problem, and any other line unchanged. */
function messagesOf(line: string): string[] {
  try {
    const { level, msg, err } = JSON.parse(line);
    if (level === "debug" || level === "info") return [];
    return [msg ?? line, ...(err?.stack === undefined ? [] : [err.stack])];
  } catch {
    return [line];
  }
}
