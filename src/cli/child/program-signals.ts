/**
 * Receives the signals for a program, and finds out whether they were sent to the whole process
 * group, as by a terminal, systemd or `timeout`. A signal does not tell, so a shell in the group is
 * a witness. That shell also outlives this process if it is killed, and can then end the program.
 *
 * Repetitions of a signal within `SPREAD_MS` count as one. A process can get a signal twice if
 * `/bin/sh` is missing, or if systemd stops a process that has left the group.
 */
import { spawn } from "node:child_process";
import { constants } from "node:os";
import { createInterface } from "node:readline";
import type { Writable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { unlessRefused } from "../../lib/system.nodejs.ts";
import { ORPHAN_SCRIPT } from "./orphan-script.ts";

const NOT_PASSED_ON = new Set([
  // These cannot be caught, or suspend and resume the command with its job.
  ..."SIGKILL SIGSTOP SIGTSTP SIGTTIN SIGTTOU SIGCONT".split(" "),
  // This process causes these itself, and they do not end it.
  ..."SIGCHLD SIGPIPE SIGXFSZ".split(" "),
  // These are other names for SIGABRT, SIGIO and SIGSYS.
  ..."SIGIOT SIGPOLL SIGUNUSED".split(" "),
]);
const ALL_SIGNALS = Object.keys(constants.signals) as NodeJS.Signals[];
const SIGNALS = ALL_SIGNALS.filter((name) => !NOT_PASSED_ON.has(name));
/** systemd and `timeout` signal this process first, and the others within this time. */
const SPREAD_MS = 200;
/**
 * Prints the number of each signal that it gets, and an empty line for each empty line that it
 * reads. At the end of its input, it carries out the last order, unless that is empty.
 */
const WITNESS = `${ORPHAN_SCRIPT}
  for n do trap "echo $n; hit=1" $n; done; trap '' PIPE XFSZ
  take() { case $word in order) order=$rest ;; *) echo ;; esac; }
  while hit=; read -r word rest && take || [ "$hit" ]; do :; done
  trap '' "$@"
  [ -z "$order" ] || end_orphans $order`;

export interface SignalListener {
  /** Sets the `orphanOrder` that is carried out if this process dies before `stop`. */
  readonly leaveOrder: (order: string) => void;
  readonly stop: () => void;
}

/** Calls `handle` once for each signal. */
export function onProgramSignal(
  handle: (signal: NodeJS.Signals, isForGroup: Promise<boolean>) => void,
): SignalListener {
  const witness = new Witness();
  const spreading = new Set<NodeJS.Signals>();
  const judge = async (signal: NodeJS.Signals): Promise<boolean> => {
    const since = idleMs() - SPREAD_MS;
    spreading.add(signal);
    await sleep(SPREAD_MS, null, { ref: false });
    const isForGroup = await witness.hasSeen(constants.signals[signal], since);
    // That may have used up the record of a repeat, which libuv delivers after the shell's output.
    await sleep(1);
    spreading.delete(signal);
    return isForGroup;
  };
  const listener = (signal: NodeJS.Signals): void => {
    if (!spreading.has(signal)) handle(signal, judge(signal));
  };
  for (const signal of SIGNALS) process.on(signal, listener);
  return {
    leaveOrder: (order) => witness.leaveOrder(order),
    stop: () => {
      for (const signal of SIGNALS) process.off(signal, listener);
      witness.dismiss();
    },
  };
}

/** The clock of the witness. It stops while this process is too busy to receive its own signal. */
function idleMs(): number {
  return performance.nodeTiming.idleTime;
}

class Witness {
  readonly #seenAt = new Map<number, number>();
  readonly #waiting: (() => void)[] = [];
  #order = "";
  /** Null if no shell runs. */
  #input = unlessRefused(() => this.#start());

  /** Each signal counts for one call. */
  async hasSeen(signal: number, since: number): Promise<boolean> {
    // The shell reports its pending signals before it responds, however slow it is.
    this.#input?.write("\n");
    if (this.#input) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    const at = this.#seenAt.get(signal);
    this.#seenAt.delete(signal);
    return at !== undefined && at >= since;
  }

  leaveOrder(order: string): void {
    if (order !== this.#order) this.#input?.write(`order ${order}\n`);
    this.#order = order;
  }

  dismiss(): void {
    this.leaveOrder("");
    this.#input?.end();
    this.#input = null;
  }

  #start(): Writable {
    const args = ["-c", WITNESS, "sh", ...SIGNALS.map((name) => String(constants.signals[name]))];
    const env = { PATH: ["/usr/bin", "/bin", process.env["PATH"]].filter(Boolean).join(":") };
    const shell = spawn("/bin/sh", args, { stdio: ["pipe", "pipe", "ignore"], env });
    // Without a witness, every signal is passed on.
    for (const emitter of [shell, shell.stdin]) emitter.on("error", () => {});
    createInterface(shell.stdout).on("line", (line) => {
      if (line === "") this.#waiting.shift()?.();
      else this.#seenAt.set(Number(line), idleMs());
    });
    shell.on("close", (_code, signal) => {
      // Any signal can end the shell before it has set its traps.
      if (signal !== null) this.#seenAt.set(constants.signals[signal], idleMs());
      this.#input &&= signal === null ? null : unlessRefused(() => this.#start());
      for (const resolve of this.#waiting.splice(0)) resolve();
    });
    if (this.#order !== "") shell.stdin.write(`order ${this.#order}\n`);
    return shell.stdin;
  }
}
