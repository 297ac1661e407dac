/** The witness of a killed `quorate lock` tells a known process from a later one with its pid. */
import { spawn, spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { expect, onTestFinished, test } from "vitest";
import { ORPHAN_SCRIPT, orphanOrder } from "../../src/cli/child/orphan-script.ts";

function sleeper() {
  const child = spawn("sleep", ["300"], { env: { PATH: process.env["PATH"] } });
  onTestFinished(() => void child.kill("SIGKILL"));
  const started = Number(readFileSync(`/proc/${child.pid}/stat`, "utf8").split(" ")[21]);
  const signal = once(child, "exit").then(([, name]) => name);
  return { child, pid: Number(child.pid), started, signal };
}

test.runIf(process.platform === "linux").for(["/bin/sh", "bash"])(
  "%s spares a process that has reused a pid",
  async (shell) => {
    const [member, stranger] = [sleeper(), sleeper()];
    const startTimes = new Map([
      [stranger.pid, stranger.started - 1],
      [member.pid, member.started],
    ]);
    const order = orphanOrder({ id: randomUUID(), startTimes }, 0);
    spawnSync(shell, [], { input: `${ORPHAN_SCRIPT}\nend_orphans ${order}\n` });
    stranger.child.kill("SIGUSR2");
    expect([await member.signal, await stranger.signal]).toEqual([
      expect.stringMatching(/^SIG(TERM|KILL)$/),
      "SIGUSR2",
    ]);
  },
);
