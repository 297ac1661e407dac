/** A cluster of processes whose members change. Each runs etcd or Quorate with the same flags. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, closeSync, mkdtempSync, openSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { ConnectError } from "@connectrpc/connect";
import { freePorts } from "../../../support/ports.ts";
import { until } from "../../../support/until.ts";
import { ALL, type Clients, clientsOf } from "../members.ts";

export const ROOT_PASSWORD = "pw";
const CALL_TIMEOUT_MS = 2_000;
/** The pause grows, as each new connection takes CPU time from the members. */
const RETRY_MS = { min: 50, max: 500 } as const;
const WAIT_MS = 180_000;

export class Member {
  readonly name: string;
  readonly dataDir: string;
  readonly clientUrl: string;
  /**
   * The member listens on two peer URLs, so that its advertised URL can change without a restart.
   */
  readonly listenPeerUrls: readonly string[];
  peerUrls: readonly string[];
  id = 0n;
  isLearner = false;
  /** False if the member was added but not started, or was stopped so that it falls behind. */
  isStarted = false;
  /** The --initial-* flags of its first start, which stay as in a real deployment. */
  initialFlags: string[] = [];
  #process: { child: ChildProcess; exited: Promise<unknown> } | null = null;

  constructor(name: string, folder: string, ports: readonly number[]) {
    const [clientUrl = "", ...peerUrls] = ports.map((port) => `http://127.0.0.1:${port}`);
    this.name = name;
    this.dataDir = join(folder, name);
    this.clientUrl = clientUrl;
    this.listenPeerUrls = peerUrls;
    this.peerUrls = peerUrls.slice(0, 1);
  }

  get isRunning(): boolean {
    const child = this.#process?.child;
    return child?.exitCode === null && child.signalCode === null;
  }

  /** The output of the last process. */
  get output(): string {
    return readFileSync(`${this.dataDir}.log`, "utf8").split("\n=== ").at(-1) ?? "";
  }

  /** The flags that a start and a restore have in common. */
  get identityFlags(): string[] {
    const advertised = `--initial-advertise-peer-urls=${this.peerUrls.join()}`;
    return [`--name=${this.name}`, `--data-dir=${this.dataDir}`, advertised];
  }

  start([program = "", ...args]: readonly string[]): void {
    const flags = [
      ...this.identityFlags,
      ...this.initialFlags,
      `--listen-client-urls=${this.clientUrl}`,
      `--advertise-client-urls=${this.clientUrl}`,
      `--listen-peer-urls=${this.listenPeerUrls.join()}`,
    ];
    const log = openSync(`${this.dataDir}.log`, "a");
    appendFileSync(log, `\n=== ${[program, ...args, ...flags].join(" ")}\n`);
    // etcd takes every ETCD_* variable for a setting.
    const env = Object.entries(process.env).filter(([name]) => !/^(ETCD|QUORATE)_/.test(name));
    const child = spawn(program, [...args, ...flags], {
      env: Object.fromEntries(env),
      stdio: ["ignore", log, log],
    });
    closeSync(log);
    this.#process = { child, exited: once(child, "exit") };
    this.isStarted = true;
  }

  async stop(signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    this.#process?.child.kill(signal);
    await this.#process?.exited;
  }
}

/** Thrown when a member has exited by itself. */
export class ExitError extends Error {
  /** Whether the process refused the conversion with a reason, rather than crashed. */
  readonly isRefusal: boolean;

  constructor({ name, output }: Member) {
    super(`${name} has exited: ${output.trim().split("\n").slice(-3).join("\n")}`);
    this.isRefusal = /cannot (convert|replace etcd)/.test(output);
  }
}

/** A connection to one member, which signs in when authentication is enabled. */
export class Session {
  readonly #member: Member;
  #clients: Clients;

  constructor(member: Member) {
    this.#member = member;
    this.#clients = clientsOf(member.clientUrl, CALL_TIMEOUT_MS);
  }

  /** One attempt. After a failure, the next call has a new connection or token. */
  async call<Result>(request: (clients: Clients) => Promise<Result>): Promise<Result> {
    try {
      return await request(this.#clients);
    } catch (error) {
      if (/user name is empty|auth token|auth store|permission denied/.test(String(error))) {
        await this.#clients.signIn("root", ROOT_PASSWORD).catch(() => this.#reconnect());
      } else this.#reconnect();
      throw error;
    }
  }

  close(): void {
    this.#clients.close();
  }

  #reconnect(): void {
    this.close();
    this.#clients = clientsOf(this.#member.clientUrl, CALL_TIMEOUT_MS);
  }
}

export class Cluster {
  readonly folder = mkdtempSync(join(tmpdir(), "quorate-swap-"));
  /** The current members. */
  members: Member[] = [];
  readonly #created: Member[] = [];
  readonly #sessions = new Map<Member, Session>();

  get started(): Member[] {
    return this.members.filter(({ isStarted }) => isStarted);
  }

  get voters(): Member[] {
    return this.started.filter(({ isLearner }) => !isLearner);
  }

  /** The value of --initial-cluster. */
  get peerList(): string {
    return this.members
      .flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`))
      .join();
  }

  /** Creates a member without adding it to `members`. */
  async newMember(): Promise<Member> {
    const member = new Member(`m${this.#created.length}`, this.folder, await freePorts(3));
    this.#created.push(member);
    return member;
  }

  async found(size: number, command: readonly string[]): Promise<void> {
    while (this.members.length < size) this.members.push(await this.newMember());
    for (const member of this.members) {
      member.initialFlags = [`--initial-cluster=${this.peerList}`];
      member.start(command);
    }
    await this.awaitServing();
    const { members } = await this.retry(({ cluster }) => cluster.memberList({}));
    for (const member of this.members) {
      member.id = members.find(({ name }) => name === member.name)?.ID ?? 0n;
    }
  }

  /**
   * Repeats a request until it succeeds. Rejects with ExitError if a member exits meanwhile, and at
   * once with an error that matches `final`.
   */
  async retry<Result>(
    request: (clients: Clients) => Promise<Result>,
    { on = this.voters[0] as Member, final = /^$/ } = {},
  ): Promise<Result> {
    const session = this.#sessions.get(on) ?? new Session(on);
    this.#sessions.set(on, session);
    const deadline = performance.now() + WAIT_MS;
    for (let attempts = 1; ; await sleep(Math.min(RETRY_MS.max, RETRY_MS.min * attempts++))) {
      try {
        return await session.call(request);
      } catch (error) {
        if (!(error instanceof ConnectError) || final.test(error.message)) throw error;
        const exited = this.started.find(({ isRunning }) => !isRunning);
        if (exited !== undefined) throw new ExitError(exited);
        if (performance.now() > deadline) throw new Error(`${on.name}: ${error}`, { cause: error });
      }
    }
  }

  /** Waits until each started member has applied what was committed before. */
  async awaitServing(): Promise<void> {
    let revision = 0n;
    for (const on of this.voters) {
      const { header } = await this.retry(({ kv }) => kv.range({ key: ALL.key }), { on });
      revision = header?.revision ?? 0n;
    }
    for (const on of this.started.filter(({ isLearner }) => isLearner)) {
      await until(`${on.name} has caught up`, async () => {
        if (!on.isRunning) throw new ExitError(on);
        // A learner of etcd serves neither sign-ins nor linearizable reads.
        const metrics = await fetch(`${on.clientUrl}/metrics`).then(
          (response) => response.text(),
          () => "",
        );
        return Number(/^etcd_debugging_mvcc_current_revision (.*)/m.exec(metrics)?.[1]) >= revision;
      });
    }
  }

  disconnect(): void {
    for (const session of this.#sessions.values()) session.close();
    this.#sessions.clear();
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    this.disconnect();
    await Promise.all(this.#created.map((member) => member.stop(signal)));
  }
}
