/** Runs one node process of `make run`, and forwards its output to the terminal. */
import { once } from "node:events";
import { createServer } from "node:net";
import { Child } from "../../src/testing/child.ts";
import type { DevCerts } from "./certs.ts";
import { productionEnv } from "./production-env.ts";

export interface DevNodeOptions {
  readonly name: string;
  readonly clientPort: number;
  readonly peerPort: number;
  readonly dataDir: string;
  /** Null: no TLS. */
  readonly certs: DevCerts | null;
  /** Prints one line. */
  readonly print: (line: string) => void;
  /** Called when the process exits unexpectedly. */
  readonly onLost: (how: string) => void;
}

/**
 * How a node bootstraps: by joining (with a token if authentication is enabled), or as an initial
 * member. Null if it only needs its existing data.
 */
export type Membership =
  | { readonly join: string; readonly token?: string | undefined }
  | { readonly founders: string }
  | null;

export class DevNode {
  readonly name: string;
  readonly url: string;
  readonly #options: DevNodeOptions;
  #process: Child | null = null;
  #isWanted = false;

  constructor(options: DevNodeOptions) {
    this.name = options.name;
    const scheme = options.certs === null ? "http" : "https";
    this.url = `${scheme}://127.0.0.1:${options.clientPort}`;
    this.#options = options;
  }

  get isRunning(): boolean {
    return this.#process !== null;
  }

  /** Throws a one-line error if a port is in use. */
  async start(membership: Membership): Promise<void> {
    const { name, clientPort, peerPort, dataDir, certs, print } = this.#options;
    await checkFree(clientPort);
    await checkFree(peerPort);
    const settings = {
      name,
      "data-dir": dataDir,
      "client-listen": `127.0.0.1:${clientPort}`,
      "peer-listen": `127.0.0.1:${peerPort}`,
      ...settingOf(membership),
      ...certs?.flagsOf(name),
      "log-format": "pretty",
      // Status lines would bury the election messages and the instructions.
      "status-seconds": "0",
    };
    const flags = Object.entries(settings).flatMap(([flag, value]) => [`--${flag}`, value]);
    const args = ["serve", ...flags];
    const env = productionEnv("quorate", args, { ...process.env, ...tokenOf(membership) });
    this.#process = new Child(args, { env, onLine: print });
    this.#isWanted = true;
    void this.#process.ended.then((how) => {
      this.#process = null;
      if (this.#isWanted) this.#options.onLost(how);
    });
  }

  /** Simulates a crash. */
  async kill(): Promise<void> {
    await this.#end("SIGKILL");
  }

  /** Shuts down gracefully. */
  async stop(): Promise<void> {
    await this.#end("SIGTERM");
  }

  async #end(signal: NodeJS.Signals): Promise<void> {
    this.#isWanted = false;
    await this.#process?.end(signal);
  }
}

function settingOf(membership: Membership): Readonly<Record<string, string>> {
  if (membership === null) return {};
  if ("join" in membership) return { join: membership.join };
  return { "initial-cluster": membership.founders };
}

function tokenOf(membership: Membership): Readonly<Record<string, string>> {
  if (membership === null || !("join" in membership)) return {};
  return membership.token === undefined ? {} : { QUORATE_JOIN_TOKEN: membership.token };
}

/** Throws a one-line error if the port is in use. */
async function checkFree(port: number): Promise<void> {
  const server = createServer();
  const free = once(server, "listening");
  server.listen(port, "127.0.0.1");
  try {
    await free;
  } catch (cause) {
    const stop = `stop its process (lsof -i :${port}) or container (make down)`;
    const text = `port ${port} is in use: ${stop}, or use other ports`;
    throw new Error(`${text}: make run CLIENT_PORT=6001 PEER_PORT=7001`, { cause });
  }
  server.close();
  await once(server, "close");
}
