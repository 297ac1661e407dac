/**
 * Closes a node that has founded a cluster of its own, when another cluster calls it as a member.
 * Such a node has usually lost its disk, and its flags name no other member. A marker file keeps it
 * closed after a restart, because the caller may be down then.
 *
 * A node that was restored, recovered or converted from etcd does not refuse clients for this
 * reason.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { replaceFile } from "../../../core/storage/disk.ts";
import { byteString, byteStringToBytes } from "../../../lib/bytes.ts";
import { printable } from "../../../lib/text.ts";
import { wasConverted } from "../directory/contents.ts";
import { CALLER_FILE, ORIGIN_FILE } from "../directory/file-names.ts";
import { memberPathsOf } from "../directory/member-directory.ts";
import { SWAP_FILE } from "../swap/status.ts";
import { withFlagsOf } from "../../config/etcd/translate.ts";
import { asAddress, isLoopback } from "../../config/values.ts";
import type { Context } from "../../context.ts";
import { leaveService, type QuarantineTarget } from "../../quarantine.ts";

/** A leader calls a member within two heartbeats, and a candidate within this many timeouts. */
const CALL_ELECTIONS = 2;
/** Limits the text from the file, which may be damaged. */
const ID_CHARS_MAX = 80;

export class LoneFounder {
  readonly #target: QuarantineTarget;
  readonly #context: Pick<Context, "config" | "log" | "signal">;
  /** Restored, recovered and converted nodes have data that the operator has chosen. */
  readonly #hasFoundedItself: boolean;
  readonly #closed = Promise.withResolvers<void>();

  /** Closes the node at once if the marker file names a caller that is not ignored. */
  constructor(target: QuarantineTarget, context: Pick<Context, "config" | "log" | "signal">) {
    this.#target = target;
    this.#context = context;
    const { disk, self } = target.parts;
    const names = disk.list();
    const isAlone = self.bootstrap.members.length === 1 && self.epoch === 0 && self.since === 0;
    const hasOrigin = names.includes(ORIGIN_FILE) || names.includes(SWAP_FILE);
    // A conversion by version 0.2.0 has left only etcd's retired files.
    const paths = memberPathsOf(context.config.dataDir);
    this.#hasFoundedItself = isAlone && !hasOrigin && !wasConverted(paths);
    if (!names.includes(CALLER_FILE)) return;
    const caller = printable(byteString(disk.read(CALLER_FILE)).trim(), ID_CHARS_MAX);
    if (this.#mustCloseFor(caller)) this.#close(caller);
    else disk.remove(CALLER_FILE);
  }

  /** Handles a call from a running node of the cluster `caller`. Returns whether it is closed. */
  onCall(caller: string): boolean {
    const { gate, parts } = this.#target;
    if (gate.disputed !== null) return true;
    if (!this.#mustCloseFor(caller)) return false;
    this.#close(caller);
    const file = { name: CALLER_FILE, bytes: byteStringToBytes(`${caller}\n`) };
    replaceFile(parts.disk, file, () => {
      this.#context.log.error("the refusal is saved on disk, and persists across restarts");
    });
    return true;
  }

  /**
   * Before the first start, gives the members of an earlier cluster time to call. A node on
   * loopback is usually one for development or tests, and must start at once.
   */
  async waitForCall(): Promise<void> {
    const { config, signal } = this.#context;
    const { gate } = this.#target;
    const isLocal = config.peerListen.every((at) => isLoopback(asAddress(at).host));
    if (isLocal || !this.#mustCloseFor("all")) return;
    gate.waitsFor = "a possible call from an earlier cluster of this node";
    const timeout = sleep(CALL_ELECTIONS * config.electionMs, undefined, { signal });
    await Promise.race([timeout, this.#closed.promise]);
    gate.waitsFor = null;
  }

  #mustCloseFor(caller: string): boolean {
    const { opened, store } = this.#target.parts;
    const { voters, outgoing } = opened.node.currentMembers().configuration;
    const isIgnored = this.#context.config.ignoreCallers.some(
      (id) => id === caller || id === "all",
    );
    // Restores of early releases have left no origin file.
    const isOwnData = this.#hasFoundedItself && store.bumpRevision === 0;
    return isOwnData && voters.length === 1 && outgoing.length === 0 && !isIgnored;
  }

  #close(caller: string): void {
    const { config, log } = this.#context;
    const { gate, parts } = this.#target;
    const message = withFlagsOf(
      config,
      `nodes of another cluster (${caller}) treat this node as their member ${parts.self.id}, ` +
        "but it has founded a cluster of its own, as after the loss of its disk. It serves no " +
        "clients, and has deleted nothing. To rejoin that cluster: stop this node, move its data " +
        "directory aside, and start it with --join <the URL of one of them>. If that " +
        "cluster has only one other voter, it has lost its quorum: first stop that voter, and " +
        "run quorate recover on it. To keep this cluster instead: restart this node with " +
        `--ignore-callers=${caller}`,
    );
    gate.disputed = message;
    log.error(message);
    leaveService(this.#target);
    this.#closed.resolve();
  }
}
