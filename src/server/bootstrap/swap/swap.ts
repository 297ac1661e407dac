/** Carries out the steps of agreement.ts on one member, until its node may start. */
import { setTimeout as sleep } from "node:timers/promises";
import { printable } from "../../../lib/text.ts";
import { writeIdentity } from "../../../core/driver/identity.ts";
import { replaceFile } from "../../../core/storage/disk.ts";
import { StorageError } from "../../../core/storage/storage-error.ts";
import type { PeerHandlers } from "../../../net/peer/wire/peer-calls.ts";
import type { UnservedConversion } from "./unserved-conversion.ts";
import { GIVE_UP, SWAP_ADVICE } from "./advice.ts";
import { nextSwapStep, type RefusalReason, type SwapStep, type WaitReason } from "./agreement.ts";
import { convertedMemberIdentity } from "./converted-membership.ts";
import { type EtcdSource, explainEtcdError } from "./etcd-source.ts";
import { waitUntilDurable } from "../offline-disk.ts";
import { type SwapNetwork, SwapPeers } from "./peers.ts";
import { buildState, clearState, type StateDirectory, StateReceiver } from "./state.ts";
import {
  AWAITED_REPLY,
  encodeStatus,
  etcdMembersOf,
  type SwapPlan,
  statusHandler,
  SWAP_FILE,
  type SwapStatus,
} from "./status.ts";

export interface SwapOptions extends SwapNetwork {
  readonly signal: AbortSignal;
  /**
   * Called whenever the reason for waiting changes. `what` follows "waiting for". `advice` is the
   * operator's next step, or null if the wait ends by itself.
   */
  readonly onWaiting: (what: string, advice: string | null) => void;
}

export interface SwapMemberData extends StateDirectory {
  readonly status: SwapStatus;
  readonly earlier: UnservedConversion | null;
  /** etcd's directory `member`, for messages. */
  readonly member: string;
  readonly source: EtcdSource;
  /**
   * Makes etcd unable to start, which is the point of no return. Throws StorageError if etcd has
   * run since this member reported its status.
   */
  retire(): void;
}

const POLL_INTERVAL_MS = 100;
const LOG_INTERVAL_MS = 10_000;
const REASON_CHARS_MAX = 1_000;

const WAIT_TEXTS: Readonly<Record<WaitReason, string>> = {
  absent: "to start Quorate on etcd's data",
  busy: "to prepare the data from etcd",
  otherData: "to stop serving other data than this member has",
};

const OTHER_DATA_ADVICE =
  "If you are restoring a snapshot, restore it there too. Otherwise move this member's " +
  "directory aside, and add the member again";

const REFUSAL_TEXTS: Readonly<Record<Exclude<RefusalReason, "failed">, string>> = {
  differs:
    "has data from etcd that contradicts this member's, as after a corruption or a restore of " +
    "different snapshots. Restore every member from one snapshot",
  incomplete:
    "has etcd's newest log, but not the database that belongs to it. Start etcd again on all " +
    "members, write one key, and try again",
  removed: "is no longer a member of the cluster",
};

export class Swap {
  readonly #data: SwapMemberData;
  readonly #options: SwapOptions;
  readonly #peers: SwapPeers;
  #status: SwapStatus;
  #receiver: StateReceiver | null = null;
  /** A conversion by version 0.2.0, if any. Cleared once this member takes part in a plan. */
  #earlier: UnservedConversion | null;
  #waiting = { text: "", loggedAt: 0 };
  /** The members that have not responded, by etcd member id. */
  #absent: readonly string[] = [];

  constructor(data: SwapMemberData, options: SwapOptions) {
    this.#data = data;
    this.#options = options;
    this.#status = data.status;
    this.#earlier = data.earlier;
    const handlers = { swap: this.#onStatusCall, snapshot: this.#onChunk };
    const [{ report }, earlier] = [data.status, data.earlier?.identity ?? null];
    this.#peers = new SwapPeers({ disk: data.disk, report, earlier, handlers }, options);
  }

  /** Rejects with StorageError or OperatorError, or with the signal's reason if aborted. */
  async run(): Promise<void> {
    const { members, memberId } = this.#status.report;
    const isAlone = members.length === 1 && members[0]?.id === memberId;
    const { signal } = this.#options;
    try {
      if (!isAlone) await this.#peers.listen();
      for (;;) {
        signal.throwIfAborted();
        if (this.#earlier !== null && (await this.#peers.isEarlierClusterRunning())) {
          this.#earlier.reinstate();
          return this.#data.retire();
        }
        const peers = isAlone ? [] : await this.#peers.poll();
        const before = this.#status;
        if (await this.#runStep(nextSwapStep(before, peers), peers)) return;
        if (this.#status === before) await sleep(POLL_INTERVAL_MS, undefined, { signal });
      }
    } catch (cause) {
      const error = explainEtcdError(cause, this.#data);
      if (error instanceof StorageError && !isAlone) await this.#publishFailure(error);
      throw error;
    } finally {
      await this.#peers.close();
      await this.#receiver?.idle();
    }
  }

  /** Resolves to whether the swap is complete. */
  async #runStep(step: SwapStep, peers: readonly SwapStatus[]): Promise<boolean> {
    const own = this.#status;
    this.#absent = step.type === "wait" && step.why === "absent" ? step.members : [];
    switch (step.type) {
      case "build":
        if (peers.length > 0) this.#announceWait("the conversion of etcd's data on this member");
        await this.#build(step.term);
        return false;
      case "send":
        this.#announceWait(`${this.#list(step.members)} to receive the data from this member`);
        for (const id of step.members) this.#peers.send(id, step.plan);
        return false;
      case "receive":
        this.#announceWait(`the data from ${this.#list([step.plan.source])}`);
        await this.#receive(step.plan);
        return false;
      case "retire":
        this.#data.retire();
        if (own.plan !== null) await this.#save({ ...own, stage: "retired" });
        return false;
      case "start":
        if (own.plan !== null) await this.#finish(own.plan, { hasState: true });
        return true;
      case "follow":
        await this.#reset();
        this.#data.retire();
        await this.#finish(step.plan, { hasState: false });
        return true;
      case "wait": {
        const who = this.#list(step.members) || "the other members";
        this.#announceWait(`${who} ${WAIT_TEXTS[step.why]}`, this.#adviceFor(step.why));
        return false;
      }
      case "refuse":
        throw new SwapRefusal(this.#refusalText(step, peers));
    }
  }

  async #build(term: number): Promise<void> {
    await this.#reset();
    const plan = await buildState(this.#data, this.#data.source, term);
    await this.#save({ report: this.#status.report, stage: "prepared", plan });
  }

  async #receive(plan: SwapPlan): Promise<void> {
    if (this.#receiver?.plan.cluster !== plan.cluster) {
      await this.#reset();
      this.#receiver = new StateReceiver(this.#data, plan);
    }
    const result = await this.#receiver.finish();
    if (result === "incomplete") return;
    this.#receiver = null;
    if (result === "damaged")
      return this.#options.log.warn("the received data is damaged: retrying");
    await this.#save({ report: this.#status.report, stage: "prepared", plan });
  }

  /** A member without etcd's data lacks the cluster id, and learns only that it is awaited. */
  readonly #onStatusCall: PeerHandlers["swap"] = (sender, clusterId) => {
    const isAwaited = this.#absent.some((id) => this.#peers.nodeIdOf(id) === sender.from);
    if (clusterId === "" && isAwaited && this.#status.stage !== "retired") return AWAITED_REPLY;
    return statusHandler(() => this.#status)(sender, clusterId);
  };

  readonly #onChunk: PeerHandlers["snapshot"] = (_sender, { name, offset, data }) => {
    const receiver = this.#receiver;
    if (receiver?.plan.cluster === name) return receiver.accept(offset, data);
    return { type: "refused", reason: "not_wanted" };
  };

  /** Abandons the current plan durably, and only then removes its files. */
  async #reset(): Promise<void> {
    const receiver = this.#receiver;
    this.#receiver = null;
    this.#earlier = null;
    this.#peers.cancelTransfers();
    await receiver?.idle();
    await this.#save({ report: this.#status.report, stage: "waiting", plan: null });
    await clearState(this.#data.disk);
  }

  /**
   * A member that did not receive the initial state starts like a node with a new data directory.
   */
  async #finish(plan: SwapPlan, { hasState }: { readonly hasState: boolean }): Promise<void> {
    const { disk } = this.#data;
    const { report } = this.#status;
    const [memberId, members] = [BigInt(`0x${report.memberId}`), etcdMembersOf(plan.members)];
    const identity = {
      ...convertedMemberIdentity({ ...plan, memberId, members }),
      joined: hasState,
    };
    await waitUntilDurable((done) => writeIdentity(disk, identity, done));
    await this.#save({ report, stage: "running", plan });
    const source = plan.source === report.memberId ? "this member" : this.#list([plan.source]);
    this.#options.log.info(
      `converted etcd's data, with the log of ${source} up to entry ${plan.last.index}`,
    );
  }

  /** Saves the status durably, and only then lets other members see it. */
  async #save(status: SwapStatus): Promise<void> {
    const file = { name: SWAP_FILE, bytes: encodeStatus(status) };
    await waitUntilDurable((done) => replaceFile(this.#data.disk, file, done));
    this.#status = status;
  }

  async #publishFailure(error: StorageError): Promise<void> {
    const { report } = this.#status;
    // A refusal is not published, because the other members detect its cause themselves.
    if (!(error instanceof SwapRefusal)) {
      this.#status = { report, stage: "failed", plan: null, reason: error.message };
    }
    // Keep responding for one more polling round, so that the other members learn the reason.
    await sleep(this.#peers.timeoutMs, undefined, { signal: this.#options.signal });
  }

  #refusalText(
    { why, member }: SwapStep & { type: "refuse" },
    peers: readonly SwapStatus[],
  ): string {
    const who = this.#list([member]);
    if (why !== "failed") return `cannot replace etcd: ${who} ${REFUSAL_TEXTS[why]}`;
    const failed = peers.find(({ report }) => report.memberId === member);
    const reason = failed?.stage === "failed" ? printable(failed.reason, REASON_CHARS_MAX) : "";
    return `cannot replace etcd, as ${who} has failed: ${reason}. ${GIVE_UP}`;
  }

  #adviceFor(why: WaitReason): string | null {
    if (why !== "absent") return why === "busy" ? null : OTHER_DATA_ADVICE;
    if (this.#status.stage === "retired") return SWAP_ADVICE.retired;
    return `${SWAP_ADVICE.reversible}. ${SWAP_ADVICE.lost}`;
  }

  /** A wait that needs the operator is a warning, because the cluster may be down meanwhile. */
  #announceWait(what: string, advice: string | null = null): void {
    const text = advice === null ? `waiting for ${what}` : `waiting for ${what}. ${advice}`;
    const isNew = text !== this.#waiting.text;
    if (!isNew && performance.now() - this.#waiting.loggedAt < LOG_INTERVAL_MS) return;
    this.#waiting = { text, loggedAt: performance.now() };
    this.#options.log[advice === null ? "info" : "warn"](text);
    if (isNew) this.#options.onWaiting(what, advice);
  }

  #list(ids: readonly string[]): string {
    return ids.map((id) => this.#peers.describe(id)).join(", ");
  }
}

/** The members' statuses show that the swap cannot proceed. */
class SwapRefusal extends StorageError {}
