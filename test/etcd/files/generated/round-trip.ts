/** Runs one seed: a random history in etcd, the swap under load, and the return to etcd. */
import { execFile } from "node:child_process";
import { renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { expect } from "vitest";
import { PROGRAM, quorate } from "../../../cli/run.ts";
import { Prng } from "../../../support/prng.ts";
import { ALL } from "../members.ts";
import { Cluster, ExitError, type Member } from "./cluster.ts";
import { History } from "./history.ts";
import { dataBeforeLoad, Load } from "./load.ts";
import { listMembers } from "./membership-changes.ts";
import type { Release } from "./releases.ts";

/** Used only for etcd, because new Quorate processes respond more slowly on a busy machine. */
const FAST_ELECTIONS = ["--heartbeat-interval=50", "--election-timeout=500"];
const CLEAN_SIGNALS = ["SIGTERM", "SIGTERM", "SIGINT"] as const;
const ALL_SIGNALS = ["SIGTERM", "SIGKILL", "SIGKILL"] as const;

/** `refused` means that Quorate did not start, and that the restarted etcd had all the data. */
export type Outcome = "swapped" | "refused";

export class RoundTrip {
  /** Whether etcd is stopped without SIGKILL. */
  readonly isCleanStop: boolean;
  readonly #seed: number;
  readonly #release: Release;
  readonly #random: Prng;
  readonly #flags: readonly string[];
  readonly #cluster = new Cluster();
  readonly #steps: string[] = [];
  readonly #startedAt = performance.now();
  #load: Load | null = null;

  constructor(seed: number, release: Release) {
    this.#seed = seed;
    this.#release = release;
    this.#random = new Prng(`swap ${seed}`);
    this.isCleanStop = this.#random.chance(50);
    const snapshotCount = this.#random.pick([7, 40, 10_000]);
    // With a long interval, a crash leaves many writes that are only in the log.
    const batchInterval = this.#random.pick(["100ms", "100ms", "1h"]);
    const canPurge = Number(release.version.split(".")[1]) >= 6;
    this.#flags = [
      "--bcrypt-cost=4",
      "--strict-reconfig-check=false",
      `--snapshot-count=${snapshotCount}`,
      `--backend-batch-interval=${batchInterval}`,
      // New and slow members then get a snapshot instead of the log.
      ...(canPurge ? ["--snapshot-catchup-entries=10"] : []),
    ];
  }

  /** After a failure or a refusal, the members' files and logs stay. */
  async run(): Promise<Outcome> {
    try {
      const outcome = await this.#run();
      await this.close();
      if (outcome === "swapped") rmSync(this.#cluster.folder, { recursive: true });
      return outcome;
    } catch (error) {
      await this.close();
      if (error instanceof Error) error.message += `\n\n${this.report}`;
      throw error;
    }
  }

  get report(): string {
    return [`Files and logs: ${this.#cluster.folder}`, ...this.#steps].join("\n");
  }

  async close(): Promise<void> {
    await Promise.all([this.#load?.stop(), this.#cluster.stop("SIGKILL")]);
  }

  async #run(): Promise<Outcome> {
    const [cluster, random] = [this.#cluster, this.#random];
    const etcd = [this.#release.etcd, ...this.#flags, ...FAST_ELECTIONS];
    const size = random.pick([1, 1, 2, 3, 3]);
    this.#note(`start ${size} members: ${etcd.join(" ")}`);
    await cluster.found(size, etcd);
    const history = new History({ cluster, random, etcd, note: (step) => this.#note(step) });
    await history.run();
    await cluster.awaitServing();

    const { header } = await cluster.retry(({ kv }) => kv.range({ key: ALL.key }));
    const revision = Number(header?.revision);
    const members = await cluster.retry((clients) => listMembers(clients, cluster.members));
    const data = await cluster.retry((clients) => dataBeforeLoad(clients, revision));
    const signIns = await this.#signIns(history.passwords);
    const load = (this.#load = new Load(`load ${this.#seed}`, revision));
    const verify = async (servers: readonly Member[]) => {
      for (const on of servers) {
        await cluster.retry((clients) => load.verify(clients), { on });
        const found = await cluster.retry((clients) => dataBeforeLoad(clients, revision), { on });
        expect(found, `the data of ${on.name}`).toEqual(data);
      }
      expect(await this.#signIns(history.passwords)).toEqual(signIns);
    };

    load.start(cluster.voters);
    await load.awaitWrites(random.between(5, 60));
    if (history.behind !== null) history.behind.isStarted = true;
    const outcome = await this.#swap();
    if (outcome === "refused") await this.#restartEtcd(etcd);
    await load.awaitWrites(random.between(5, 30));
    await load.stop();
    // Only Quorate's learners serve all requests.
    const servers = outcome === "swapped" ? cluster.started : cluster.voters;
    await verify(servers);
    for (const on of servers) expect(await cluster.retry(listMembers, { on })).toEqual(members);
    if (outcome === "refused") return outcome;

    load.start(cluster.started);
    await load.awaitWrites(random.between(5, 30));
    await this.#stopAll(ALL_SIGNALS, () => {});
    await load.stop();
    await this.#goBack(etcd);
    await verify(cluster.voters);
    await cluster.retry(({ put }) => put("back", "in etcd"));
    this.#note(`${load.acknowledged} acknowledged writes are there`);
    return outcome;
  }

  async #swap(): Promise<Outcome> {
    const random = this.#random;
    const command = [process.execPath, PROGRAM, "etcd", ...this.#flags];
    const startsAtOnce = random.chance(70);
    await this.#stopAll(this.isCleanStop ? CLEAN_SIGNALS : ALL_SIGNALS, (member) => {
      if (startsAtOnce) member.start(command);
    });
    if (!startsAtOnce) for (const member of this.#cluster.started) member.start(command);
    this.#note(`Quorate was started ${startsAtOnce ? "after each stop" : "after the last stop"}`);
    const [victim, delayMs] = [random.pick(this.#cluster.started), random.below(3_000)];
    if (random.chance(25)) {
      await sleep(delayMs);
      this.#note(`kill and restart Quorate on ${victim.name}`);
      await victim.stop("SIGKILL");
      victim.start(command);
    }
    try {
      await this.#cluster.awaitServing();
      this.#note("Quorate serves");
      return "swapped";
    } catch (error) {
      if (!(error instanceof ExitError) || !error.isRefusal) throw error;
      this.#note(`refused: ${error.message}`);
      return "refused";
    }
  }

  /** Stops the members in a random order, either one by one or within a few milliseconds. */
  async #stopAll(signals: readonly NodeJS.Signals[], onExit: (member: Member) => void) {
    const random = this.#random;
    const isTogether = random.chance(50);
    const plan = this.#cluster.started
      .map((member) => ({ member, signal: random.pick(signals), rank: random.below(1_000) }))
      .toSorted((a, b) => a.rank - b.rank);
    this.#cluster.disconnect();
    const stops = [];
    for (const { member, signal } of plan) {
      this.#note(`${signal} to ${member.name}${isTogether ? ", together with the others" : ""}`);
      stops.push(member.stop(signal).then(() => onExit(member)));
      if (!isTogether) await stops.at(-1);
      await sleep(random.below(isTogether ? 10 : 1_200));
    }
    await Promise.all(stops);
  }

  async #restartEtcd(etcd: readonly string[]): Promise<void> {
    await this.#cluster.stop("SIGTERM");
    for (const member of this.#cluster.started) member.start(etcd);
    await this.#cluster.awaitServing();
  }

  /** Follows the manual. A restore gives the members new ids, and cannot create learners. */
  async #goBack(etcd: readonly string[]): Promise<void> {
    const cluster = this.#cluster;
    const file = join(cluster.folder, "back.db");
    const dataDirs = cluster.started.map(({ dataDir }) => dataDir);
    const { code, stdout, stderr } = await quorate(["etcd-snapshot", file, ...dataDirs]);
    expect(code, stderr).toBe(0);
    this.#note(`go back with ${stdout.trim()}`);
    cluster.members = cluster.voters;
    for (const { dataDir, identityFlags } of cluster.members) {
      renameSync(dataDir, `${dataDir}.quorate`);
      const flags = [...identityFlags, `--initial-cluster=${cluster.peerList}`];
      await promisify(execFile)(this.#release.restorer, ["snapshot", "restore", file, ...flags]);
    }
    for (const member of cluster.members) member.start(etcd);
    await cluster.awaitServing();
  }

  /** Whether each user can sign in. Nobody can while authentication is disabled. */
  async #signIns(passwords: ReadonlyMap<string, string>): Promise<string[]> {
    const final = /authentication (failed|is not enabled)/;
    const results = [];
    for (const [name, password] of passwords) {
      const result = await this.#cluster
        .retry(({ auth }) => auth.authenticate({ name, password }), { final })
        .then(
          () => "signed in",
          (error) => final.exec(String(error))?.[0] ?? Promise.reject(error),
        );
      results.push(`${name}: ${result}`);
    }
    return results;
  }

  #note(step: string): void {
    const seconds = (performance.now() - this.#startedAt) / 1_000;
    this.#steps.push(`${seconds.toFixed(1).padStart(6)} s  ${step}`);
  }
}
