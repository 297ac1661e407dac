/** `quorate lock` and `quorate watch` follow a program's processes, and it keeps its terminal. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, describe, expect, onTestFinished, test } from "vitest";
import { cleanEnv } from "../support/node-process.ts";
import { until } from "../support/until.ts";
import { CliFixture } from "./fixture.ts";
import { PROGRAM } from "./run.ts";

const fixture = await CliFixture.start();
afterAll(() => fixture.end());

const QUORATE = `"${process.execPath}" "${PROGRAM}"`;
/** Prints its pid, and then runs without holding the pipes of the test. */
const WORK = "sh -c 'echo pid $$.; exec sleep 300 >/dev/null 2>&1'";
const preload = (code: string) => `--import=data:text/javascript,${encodeURIComponent(code)}`;
const AS_MAC = preload('Object.defineProperty(process, "platform", { value: "darwin" })');
const has = (program: string) => spawnSync(program, ["--version"]).status === 0;

function isRunning(pid: number): boolean {
  try {
    return !readFileSync(`/proc/${pid}/stat`, "utf8").includes(") Z ");
  } catch {
    return false;
  }
}

/** Waits for `count` workers. Those that survive the test are killed. */
async function workersOf(output: { readonly stdout: string }, count = 1): Promise<number[]> {
  const pids = () => [...output.stdout.matchAll(/pid (\d+)\./g)].map(([, pid]) => Number(pid));
  onTestFinished(() => {
    for (const pid of pids().filter(isRunning)) process.kill(pid, "SIGKILL");
  });
  await until("the workers run", () => pids().length === count);
  return pids();
}

function lock(name: string, script: string, env = {}) {
  return fixture.start(["lock", name, "--ttl", "4s", "--", "sh", "-c", script], { env });
}

async function isHeld(name: string): Promise<boolean> {
  return (await fixture.call(["lock", "list"])).stdout.includes(`"${name}"`);
}

function lose(name: string) {
  return fixture.call(["del", "--prefix", `locks/${name}/`]);
}

/** Reports each SIGTERM, and exits at the end of its input. */
const WORKER = `"${process.execPath}" -e "process.on('SIGTERM', () => console.log('signal'));
  process.stdin.on('end', process.exit).resume(); console.log('pid ' + process.pid + '.')"`;
/** What bash exports to a command that it starts through nohup. */
const UNDER_NOHUP = { _: "/usr/bin/nohup" };

/** Runs the command in a process group of its own. The script may contain the word WORKER. */
function lockInGroup(name: string, script: string, env = {}) {
  const program = ["sh", "-c", script.replace("WORKER", WORKER)];
  const args = [PROGRAM, "-e", fixture.endpoints, "lock", name, "--", ...program];
  const child = spawn(process.execPath, args, { env: { ...cleanEnv(), ...env }, detached: true });
  onTestFinished(() => void child.kill("SIGKILL"));
  const output = { stdout: "", stderr: "" };
  child.stdout.on("data", (text) => (output.stdout += text));
  child.stderr.on("data", (text) => (output.stderr += text));
  const signalGroup = (signal: NodeJS.Signals) => process.kill(-Number(child.pid), signal);
  return { child, output, closed: once(child, "close").then(([code]) => code), signalGroup };
}

describe.runIf(process.platform === "linux")("the processes of a program", () => {
  test.for(["proc", "ps"])("end on a lost lock, and no others do (%s)", async (name, { skip }) => {
    skip(name === "ps" && !has("ps"), "no ps");
    const script = [
      `${WORK} &`,
      `(${WORK} &)`,
      `(trap '' TERM; setsid ${WORK} &)`,
      `(trap '' TERM; exec env -i ${WORK}) &`,
      `${QUORATE} lock inner -- setsid --fork ${WORK}`,
      `${WORK}; echo next step`,
    ];
    const others = await workersOf(lock(`other-${name}`, WORK));
    const running = lock(name, script.join("\n"), name === "ps" ? { NODE_OPTIONS: AS_MAC } : {});
    const pids = await workersOf(running, script.length);
    await lose(name);
    expect((await running.ended).code).toBe(5);
    expect([...pids, ...others].filter(isRunning)).toEqual(others);
    expect(running.stdout).not.toContain("next step");
  });

  test.for(["proc", "ps"])("end if the command is killed (%s)", async (name, { skip }) => {
    skip(name === "ps" && !has("ps"), "no ps");
    const traps = 'trap "" TERM; trap "echo signaled" USR2';
    const script = [
      `env -u QUORATE_RUN_IDS ${WORK.replace("pid", "daemon")} &`,
      `(${WORK} &)`,
      `(trap '' TERM; setsid ${WORK} &)`,
      `(trap '' TERM; exec env -i ${WORK}) &`,
      `exec env -i sh -c '${traps}; echo pid $$.; while sleep 0.1; do :; done'`,
    ];
    const others = await workersOf(lock(`spared-${name}`, WORK));
    const env = name === "ps" ? { NODE_OPTIONS: AS_MAC } : {};
    const running = lock(`orphans-${name}`, script.join("\n"), env);
    const pids = await workersOf(running, script.length - 1);
    await until("the daemon runs", () => running.stdout.includes("daemon"));
    const daemon = await workersOf({ stdout: `pid ${/daemon (\d+)/.exec(running.stdout)?.[1]}.` });
    // Once the command passes a signal on, it has told the witness which process it has started.
    running.signal("SIGUSR2");
    await until("the signal arrives", () => running.stdout.includes("signaled"));
    running.signal("SIGKILL");
    await expect.poll(() => pids.filter(isRunning)).toEqual([]);
    expect([...daemon, ...others].map(isRunning)).toEqual([true, true]);
  });

  test("get SIGTERM first if the command is killed", async () => {
    const script = `trap 'echo cleaned; exit' TERM; ${WORK} & wait`;
    const running = fixture.start(["lock", "gentle", "--ttl", "5m", "--", "sh", "-c", script]);
    await workersOf(running);
    running.signal("SIGKILL");
    await expect.poll(() => running.stdout).toContain("cleaned");
  });

  test("finish their cleanup before an interrupted command releases the lock", async () => {
    const child = `trap '${QUORATE} lock list; exit' TERM; ${WORK} & wait`;
    const running = lock("cleanup", `(${child}); true`);
    const pids = await workersOf(running);
    running.signal("SIGTERM");
    expect((await running.ended).code).toBe(143);
    expect(running.stdout).toContain('"name":"cleanup"');
    expect(pids.filter(isRunning)).toEqual([]);
  });

  test.each(["exit 0", "kill -PIPE $$"])("stay after %j", async (ending) => {
    const running = lock("daemon", `echo $(${WORK} &); ${ending}`);
    const pids = await workersOf(running);
    await running.ended;
    expect(pids.map(isRunning)).toEqual([true]);
  });

  test("keep the lock if the program is killed, until the command is stopped", async () => {
    const running = lock("killed", `echo $(${WORK} &); kill -KILL $$`);
    const pids = await workersOf(running);
    await until("the command waits", () => running.stderr.includes(`processes: ${pids[0]}\n`));
    expect(await isHeld("killed")).toBe(true);
    running.signal("SIGTERM");
    expect((await running.ended).code).toBe(137);
    expect(pids.filter(isRunning)).toEqual([]);
  });

  test.each(["", "setsid"])("are exempt without the variable (%s)", async (prefix) => {
    const running = lock("exempt", `env -u QUORATE_RUN_IDS ${prefix} ${WORK} & wait`);
    const pids = await workersOf(running);
    running.signal("SIGTERM");
    expect((await running.ended).code).toBe(143);
    expect(pids.map(isRunning)).toEqual([true]);
  });

  test("are not stopped by a hangup under nohup", async () => {
    const script = `trap '' HUP; echo $(${WORK} &); kill -HUP $PPID; ${QUORATE} lock list`;
    const running = lock("nohup", script);
    const pids = await workersOf(running);
    expect((await running.ended).code).toBe(0);
    expect(pids.map(isRunning)).toEqual([true]);
  });

  test("are killed after a stop if there is a --grace", async () => {
    const script = `trap '' TERM; ${WORK}; true`;
    const running = fixture.start(["lock", "grace", "--grace", "100ms", "--", "sh", "-c", script]);
    const pids = await workersOf(running);
    running.signal("SIGTERM");
    expect((await running.ended).code).toBe(137);
    expect(pids.filter(isRunning)).toEqual([]);
  });

  test("keep the lock if they cannot be signaled", async () => {
    const refuse = `import { ChildProcess } from "node:child_process";
      const error = Object.assign(new Error("kill EPERM"), { code: "EPERM" });
      process.kill = () => { throw error; };
      ChildProcess.prototype.kill = function () { this.emit("error", error); };`;
    const running = lock("foreign", `exec ${WORK}`, { NODE_OPTIONS: preload(refuse) });
    const [pid] = await workersOf(running);
    running.signal("SIGTERM");
    await until("the command warns", () => running.stderr !== "");
    expect(running.stderr).toBe(
      `quorate: SIGTERM cannot be sent to process ${pid} of another user\n`,
    );
    expect(await isHeld("foreign")).toBe(true);
    process.kill(pid, "SIGKILL");
    expect((await running.ended).code).toBe(137);
  });

  test.each([
    ["the program of a stopped group", "exec WORKER", true],
    ["a program that has left a stopped group", "exec setsid WORKER", true],
    ["a child in a stopped group", "WORKER; true", true],
    ["a child outside a stopped group", "setsid WORKER; true", true],
    ["a child of a stopped command", "WORKER; true", false],
  ])("%s gets one signal, and cleans up under the lock", async (_, script, isForGroup) => {
    const { child, output, closed, signalGroup } = lockInGroup("group", script);
    await workersOf(output);
    // As `timeout` does it.
    child.kill("SIGTERM");
    if (isForGroup) signalGroup("SIGTERM");
    await until("the worker has a signal", () => output.stdout.includes("signal"));
    await sleep(1_000);
    expect(await isHeld("group")).toBe(true);
    child.stdin.end();
    await closed;
    expect(output.stdout.match(/signal/g)).toHaveLength(1);
    expect(await isHeld("group")).toBe(false);
  });

  test("get one signal from a stop that follows a reload", async () => {
    const script = "trap 'echo reloaded' HUP; exec 3<&0; WORKER <&3 & wait; wait";
    const { child, output, closed, signalGroup } = lockInGroup("reload", script);
    await workersOf(output);
    child.kill("SIGHUP");
    await until("the program has the signal", () => output.stdout.includes("reloaded"));
    // A command that was not running meanwhile may learn of the program's exit before the signal.
    child.kill("SIGSTOP");
    signalGroup("SIGTERM");
    await until("the worker has the signal", () => output.stdout.includes("signal"));
    child.kill("SIGCONT");
    await until("the command waits", () => output.stderr.includes("waiting for"));
    child.stdin.end();
    await closed;
    expect(output.stdout.match(/signal/g)).toHaveLength(1);
  });

  test("survive a hangup of their group if the command runs under nohup", async () => {
    const script = "echo started; read line; echo finished";
    const { child, output, closed, signalGroup } = lockInGroup("hangup", script, UNDER_NOHUP);
    await until("the program runs", () => output.stdout.includes("started"));
    const next = lockInGroup("hangup", "echo next", UNDER_NOHUP);
    await until("the next command waits", async () => {
      return (await fixture.call(["lock", "list"])).stdout.includes('"waiting":1');
    });
    signalGroup("SIGHUP");
    next.signalGroup("SIGHUP");
    child.stdin.end();
    expect([await closed, output.stdout]).toEqual([0, "started\nfinished\n"]);
    expect([await next.closed, next.output.stdout]).toEqual([0, "next\n"]);
  });

  test("end when a watch is interrupted", async () => {
    await fixture.call(["put", "k", "v"]);
    const script = `env -i ${WORK}; true`;
    const running = fixture.start(["watch", "k", "--initial", "--", "sh", "-c", script]);
    const pids = await workersOf(running);
    running.signal("SIGTERM");
    await running.ended;
    expect(pids.filter(isRunning)).toEqual([]);
  });
});

describe.runIf(has("script"))("at a terminal", () => {
  /** `script` of util-linux provides a real pseudoterminal. */
  function lockAtTerminal(name: string, script: string) {
    const file = join(fixture.cluster.folder, `${name}.sh`);
    // Otherwise closing the terminal would end the workers.
    writeFileSync(file, `trap '' HUP; ${script}`);
    const command = `exec ${QUORATE} -e ${fixture.endpoints} lock ${name} --ttl 4s -- sh "${file}"`;
    const child = spawn("script", ["-qec", command, "/dev/null"], { env: cleanEnv() });
    onTestFinished(() => void child.kill("SIGKILL"));
    const code = once(child, "close").then(([code]) => code);
    const terminal = { stdout: "", code, type: (keys: string) => child.stdin.write(keys) };
    child.stdout.on("data", (text) => (terminal.stdout += text));
    return terminal;
  }

  test("the program reads its input and /dev/tty, and ends on a lost lock", async () => {
    const script = `read a; read b </dev/tty; echo "got $a $b" >/dev/tty; (${WORK} &); read c`;
    const terminal = lockAtTerminal("input", script);
    terminal.type("one\ntwo\n");
    const pids = await workersOf(terminal);
    expect(terminal.stdout).toContain("got one two");
    await lose("input");
    expect(await terminal.code).toBe(5);
    expect(pids.filter(isRunning)).toEqual([]);
  });

  test("after Ctrl-C, a child can clean up although its parent has exited", async () => {
    const cleanUp = "setTimeout(() => (console.log('cleaned'), process.exit()), 200)";
    const child = `process.on('SIGINT', () => ${cleanUp}); setTimeout(() => {}, 60_000)`;
    const script = `"${process.execPath}" -e "${child}; console.log('on')" & wait`;
    const terminal = lockAtTerminal("cleanup", script);
    await until("the child runs", () => terminal.stdout.includes("on"));
    terminal.type("\x03");
    expect([await terminal.code, terminal.stdout]).toEqual([
      130,
      expect.stringContaining("cleaned"),
    ]);
  });

  test("a second Ctrl-C ends the children that outlast the first", async () => {
    const child = "process.on('SIGINT', () => {}); setTimeout(() => {}, 600_000)";
    const script = `"${process.execPath}" -e "${child}; console.log('pid ' + process.pid + '.')"`;
    const terminal = lockAtTerminal("again", `${script} & wait`);
    const pids = await workersOf(terminal);
    terminal.type("\x03");
    await until("the command waits", () => terminal.stdout.includes("waiting for"));
    terminal.type("\x03");
    expect(await terminal.code).toBe(130);
    expect(pids.filter(isRunning)).toEqual([]);
  });

  test("Ctrl-C arrives once, and the program decides when to exit", async () => {
    const script = `trap 'echo caught' INT; ${WORK} & wait; read code; exit $code`;
    const terminal = lockAtTerminal("keys", script);
    const pids = await workersOf(terminal);
    terminal.type("\x03");
    await until("the program has the signal", () => terminal.stdout.includes("caught"));
    expect((await fixture.call(["lock", "list"])).stdout).toContain('"keys"');
    expect(pids.map(isRunning)).toEqual([true]);
    terminal.type("9\n");
    expect(await terminal.code).toBe(9);
    expect(terminal.stdout.match(/caught/g)).toHaveLength(1);
    expect(pids.filter(isRunning)).toEqual([]);
    expect((await fixture.call(["lock", "list"])).stdout).not.toContain('"keys"');
  });
});
