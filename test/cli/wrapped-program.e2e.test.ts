/** A program under `quorate lock` and `quorate watch` runs as it does under `flock`. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { constants } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, describe, expect, onTestFinished, test } from "vitest";
import { unlessRefused } from "../../src/lib/system.nodejs.ts";
import { cleanEnv } from "../support/node-process.ts";
import { until } from "../support/until.ts";
import { CliFixture } from "./fixture.ts";
import { PROGRAM } from "./run.ts";

const fixture = await CliFixture.start();
afterAll(() => fixture.end());
await fixture.call(["put", "k", "v"]);

const { folder } = fixture.cluster;
const QUORATE = [process.execPath, PROGRAM, "-e", fixture.endpoints];
const WRAPPERS = {
  flock: ["flock", "--close", folder],
  lock: [...QUORATE, "lock", "job", "--"],
  watch: [...QUORATE, "watch", "k", "--initial", "--"],
};
type Wrapper = keyof typeof WRAPPERS;

/** What a signal does if only the command gets it. Any that is not listed is passed on. */
const EFFECTS = {
  "cannot be caught": ["SIGKILL", "SIGSTOP"],
  "controls the job": ["SIGTSTP", "SIGTTIN", "SIGTTOU", "SIGCONT"],
  "is ignored": ["SIGCHLD", "SIGPIPE", "SIGXFSZ"],
};
const numbersOf = (names: readonly string[]) => names.map((name) => constants.signals[name]);
const IGNORED = numbersOf(EFFECTS["is ignored"]);
const PASSED_ON = [...new Set(Object.values(constants.signals))].filter((number) => {
  return !numbersOf(Object.values(EFFECTS).flat()).includes(number);
});
const { SIGTERM, SIGUSR2 } = constants.signals;
const sorted = (numbers: readonly number[]) => numbers.toSorted((a, b) => a - b);

/** Runs the program in a process group of its own. In the shell `line`, "$@" is the command. */
function wrap(wrapper: Wrapper, program: readonly string[], line = 'exec "$@"') {
  const args = ["-c", `ulimit -c 0; ${line}`, "bash", ...WRAPPERS[wrapper], ...program];
  const child = spawn("bash", args, { cwd: folder, env: cleanEnv(), detached: true });
  const pid = Number(child.pid);
  onTestFinished(() => void unlessRefused(() => process.kill(-pid, "SIGKILL")));
  const code = once(child, "close").then(([code]) => code);
  const running = { pid, child, code, stdout: "", stderr: "" };
  child.stdout.on("data", (text) => (running.stdout += text));
  child.stderr.on("data", (text) => (running.stderr += text));
  return running;
}

const REPORTER = `const { signals } = require("node:os").constants;
  for (const number of [${[...PASSED_ON, ...IGNORED].join()}]) {
    const name = Object.keys(signals).find((each) => signals[each] === number);
    process.on(name, () => console.log(number));
  }
  process.stdin.on("data", () => process.exit(7));
  setInterval(() => {}, 60_000);
  console.log(process.pid);`;

async function startReporter(wrapper: Wrapper, line?: string) {
  const running = wrap(wrapper, [process.execPath, "-e", REPORTER], line);
  await until("the program runs", () => running.stdout !== "");
  const received = () => sorted(running.stdout.trim().split("\n").slice(1).map(Number));
  const expectOnce = async (signals: readonly number[]) => {
    await expect.poll(received).toEqual(sorted(signals));
    // Leaves time for a repetition to arrive.
    await sleep(600);
    expect([received(), running.stderr]).toEqual([sorted(signals), ""]);
    // The signals end flock itself.
    if (wrapper === "flock") return;
    expect([running.child.exitCode, running.child.signalCode]).toEqual([null, null]);
    running.child.stdin.write("\n");
    const code = await running.code;
    if (wrapper === "lock") expect(code).toBe(7);
  };
  return { pid: running.pid, program: Number.parseInt(running.stdout, 10), expectOnce };
}

const canRun = process.platform === "linux" && spawnSync("flock", ["--version"]).status === 0;

describe.runIf(canRun).each(["flock", "lock", "watch"] as const)("under %s", (wrapper) => {
  test("every signal to the group reaches the program once", async () => {
    const { pid, expectOnce } = await startReporter(wrapper);
    for (const signal of [...PASSED_ON, ...IGNORED]) process.kill(-pid, signal);
    await expectOnce([...PASSED_ON, ...IGNORED]);
  });

  test.each([
    ["exit 255", 255],
    ["kill -USR1 $$", 138],
    ["kill -SEGV $$", 139],
    ["kill -PIPE $$", 141],
  ])("%j gives the exit code %d", async (script, code) => {
    expect(await wrap(wrapper, ["sh", "-c", script]).code).toBe(code);
  });

  test.each([
    ["", []],
    ["3>report 5</dev/null 11< <(true) 12>&11 13>&1 63>/dev/null", [3, 5, 11, 12, 13, 63]],
  ])("with %j, the program has those descriptors and no others", async (redirections, fds) => {
    const running = wrap(wrapper, ["sh", "-c", "ls /proc/$$/fd; exit 7"], `"$@" ${redirections}`);
    await running.code;
    const open = sorted(running.stdout.trim().split("\n").map(Number));
    // The test itself may have inherited higher ones.
    expect(open.filter((fd) => fd < 64)).toEqual([0, 1, 2, ...fds]);
  });

  test("the program reads and writes its descriptors", async () => {
    await wrap(wrapper, ["sh", "-c", "cat <&4 >&3; exit 7"], '"$@" 3>copy 4< <(echo text)').code;
    expect(readFileSync(join(folder, "copy"), "utf8")).toBe("text\n");
  });

  test("a nested make gets both ends of its parent's pipe", async () => {
    writeFileSync(join(folder, "Makefile"), "outer:\n\t+$(RUN)\ninner:\n\techo inner; exit 1\n");
    const running = wrap(wrapper, ["make", "inner"], `make -sj2 RUN="$(printf '%q ' "$@")"`);
    await running.code;
    expect(running.stdout).toContain("inner\n");
    expect(running.stderr).not.toContain("jobserver unavailable");
  });
});

describe.runIf(canRun)("a signal to the command alone reaches the program once", () => {
  test.each(["lock", "watch"] as const)("under %s, whichever it is", async (wrapper) => {
    const { pid, expectOnce } = await startReporter(wrapper);
    for (const signal of [...PASSED_ON, ...IGNORED]) process.kill(pid, signal);
    await expectOnce(PASSED_ON);
  });

  test("beside another signal to the group", async () => {
    const { pid, expectOnce } = await startReporter("lock");
    process.kill(-pid, SIGUSR2);
    process.kill(pid, SIGTERM);
    await expectOnce([SIGUSR2, SIGTERM]);
  });

  test.each(["SIGTERM", "SIGKILL"])("after its witness got %s", async (signal) => {
    const { pid, program, expectOnce } = await startReporter("lock");
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").trim().split(" ");
    process.kill(Number(children.find((child) => Number(child) !== program)), signal);
    await sleep(1_500);
    process.kill(pid, SIGTERM);
    process.kill(-pid, SIGUSR2);
    await expectOnce([SIGUSR2, SIGTERM]);
  });

  test("without counting as a stop", async () => {
    const script = "trap 'exit 7' USR2; sleep 300 >/dev/null 2>&1 & echo $!; wait";
    const running = wrap("lock", ["sh", "-c", script]);
    await until("the program runs", () => running.stdout !== "");
    process.kill(running.pid, SIGUSR2);
    expect(await running.code).toBe(7);
    expect(readFileSync(`/proc/${Number(running.stdout)}/stat`, "utf8")).toMatch(/\) [RS] /);
  });
});

test.runIf(canRun)("a command that is busy does not repeat a signal to the group", async () => {
  const preload = `delete process.env.NODE_OPTIONS;
    process.on("SIGUSR2", () => require("node:child_process").execSync("sleep 0.3"));`;
  writeFileSync(join(folder, "busy.cjs"), preload);
  const line = 'NODE_OPTIONS="--require ./busy.cjs" exec "$@"';
  const { pid, expectOnce } = await startReporter("lock", line);
  // When it resumes, the command reads the report of its witness before it handles the signal.
  process.kill(pid, "SIGSTOP");
  await until("it stops", () => readFileSync(`/proc/${pid}/stat`, "utf8").includes(") T "));
  process.kill(-pid, SIGUSR2);
  await sleep(200);
  process.kill(pid, "SIGCONT");
  await sleep(500);
  await expectOnce([SIGUSR2]);
});

test.runIf(canRun)("a file that was open only while the command loaded is not passed", async () => {
  const preload = `const fs = require("node:fs"), fd = fs.openSync(__filename);
    process.on("newListener", (name) => name === "SIGUSR2" && fs.closeSync(fd));`;
  writeFileSync(join(folder, "brief.cjs"), preload);
  const program = ["sh", "-c", "ls /proc/$$/fd; exit 7"];
  const plain = wrap("flock", program);
  const running = wrap("lock", program, 'NODE_OPTIONS="--require ./brief.cjs" "$@"');
  expect([await running.code, running.stdout]).toEqual([await plain.code, plain.stdout]);
});
