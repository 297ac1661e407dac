/**
 * An example front end in 100 lines: a line-based TCP protocol with `GET key` and `SET key value`.
 * Validation, timeouts, leader forwarding and readiness all come from the service.
 */
import { once } from "node:events";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { createInterface } from "node:readline";
import { keyFromBytes } from "../../src/core/kv/mvcc/key.ts";
import { type Call, callWithTimeout } from "../../src/net/request/call.ts";
import { NotLeaderError, ServiceError } from "../../src/net/request/errors.ts";
import type { Gate } from "../../src/service/gate.ts";

export interface LineServerOptions {
  readonly timeoutMs: number;
  /** Whether a follower forwards requests. If not, it redirects to the leader. */
  readonly mayForward: boolean;
}

export class LineServer {
  readonly #gate: Gate;
  readonly #options: LineServerOptions;
  readonly #server: Server;

  constructor(gate: Gate, options: LineServerOptions) {
    this.#gate = gate;
    this.#options = options;
    this.#server = createServer((socket) => void this.#serve(socket));
  }

  /** Listens on a free port, which it returns. */
  async listen(): Promise<number> {
    this.#server.listen(0, "127.0.0.1");
    await once(this.#server, "listening");
    return (this.#server.address() as AddressInfo).port;
  }

  close(): void {
    this.#server.close();
  }

  async #serve(socket: Socket): Promise<void> {
    socket.on("error", () => socket.destroy());
    for await (const line of createInterface(socket)) socket.write(`${await this.#answer(line)}\n`);
  }

  async #answer(line: string): Promise<string> {
    const [, command, key = "", value = ""] = /^(\w+) ?(\S*) ?(.*)$/.exec(line) ?? [];
    const { timeoutMs, mayForward } = this.#options;
    const call = { ...callWithTimeout(timeoutMs), mayForward };
    try {
      if (command === "GET") return await this.#get(key, call);
      if (command === "SET") return await this.#set(key, value, call);
      if (command === "READY") return this.#ready();
      throw new ServiceError("INVALID_REQUEST", "send GET key, SET key value, or READY");
    } catch (error) {
      if (error instanceof NotLeaderError) return `ASK ${error.leaderUrl}`;
      if (!(error instanceof ServiceError)) throw error;
      return `ERROR ${error.code} ${error.outcome}: ${error.message}`;
    }
  }

  async #get(key: string, call: Call): Promise<string> {
    const how = { consistency: "linearizable", maxStaleMs: null, minRevision: null } as const;
    const { found } = await this.#gate
      .open()
      .reads.get(keyFromBytes(Buffer.from(key)), null, { ...call, ...how });
    return found === null ? "NONE" : `VALUE ${Buffer.from(found.value).toString()}`;
  }

  async #set(key: string, value: string, call: Call): Promise<string> {
    const change = {
      key: keyFromBytes(Buffer.from(key)),
      value: Buffer.from(value),
      conditions: [],
    };
    const put = { type: "put", ...change, returnPrevious: false } as const;
    return `OK ${(await this.#gate.open().write(put, call)).revision}`;
  }

  #ready(): string {
    const missing = this.#gate.health.checks().filter(({ ok }) => !ok);
    return missing.length === 0 ? "YES" : `NO ${missing.map(({ name }) => name).join(" ")}`;
  }
}
