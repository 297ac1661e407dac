/** The log formats, and logging to a reader that has stalled. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import {
  closeSync,
  constants,
  mkdtempSync,
  openSync,
  readFileSync,
  readSync,
  rmSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test } from "vitest";
import { openLog } from "../../../src/server/process/log.ts";

let folder = "";
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "quorate-log-"));
});
afterEach(() => rmSync(folder, { recursive: true }));

function open(fd: number, isPretty: boolean) {
  return openLog({ name: "n1", level: "info", isPretty, isColourful: false, fd });
}

/** Ends with a fatal line, which flushes the log synchronously. */
async function linesOf(isPretty: boolean): Promise<string[]> {
  const path = join(folder, "log");
  const log = await open(openSync(path, "a"), isPretty);
  log.info("first");
  log.debug("not to be seen");
  log.fatal("last");
  return readFileSync(path, "utf8").trimEnd().split("\n");
}

test("the JSON format has one object per line", async () => {
  const lines = (await linesOf(false)).map((line) => JSON.parse(line) as Record<string, unknown>);
  expect(lines).toMatchObject([
    { level: "info", node: "n1", msg: "first" },
    { level: "fatal", node: "n1", msg: "last" },
  ]);
  expect(lines[0]?.["time"]).toMatch(/^\d{4}-\d\d-\d\dT[\d:.]+Z$/);
});

test("the pretty format shows the time, level and message", async () => {
  const lines = await linesOf(true);
  expect(lines).toEqual([
    expect.stringMatching(/^\[\d\d:\d\d:\d\d\.\d{3}\] INFO: first$/),
    expect.stringMatching(/^\[\d\d:\d\d:\d\d\.\d{3}\] FATAL: last$/),
  ]);
});

/** A pipe that nobody reads yet. */
function makePipe() {
  const path = join(folder, "pipe");
  execFileSync("mkfifo", [path]);
  const reader = openSync(path, "r+");
  const fd = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK);
  onTestFinished(() => {
    closeSync(reader);
    closeSync(fd);
  });
  return { path, fd };
}

test("logging neither blocks nor grows without bound when the output is not read", async () => {
  const { path, fd } = makePipe();
  const log = await open(fd, false);
  const line = "x".repeat(1000);
  const before = process.memoryUsage().rss;
  for (let batch = 0; batch < 100; batch++) {
    for (let i = 0; i < 300; i++) log.info(line);
    await new Promise((resolve) => setImmediate(resolve));
  }
  expect(process.memoryUsage().rss - before).toBeLessThan(100 * 1024 * 1024);
  // Once reading resumes, the buffered lines arrive, followed by the number of dropped lines.
  const cat = spawn("cat", [path]);
  let output = "";
  cat.stdout.on("data", (part: Buffer) => {
    output += part.toString();
  });
  await expect.poll(() => output).toMatch(/\d+ lines were dropped/);
  cat.kill();
  await once(cat, "exit");
  const kept = output.split(line).length - 1;
  expect(kept).toBeGreaterThan(1_000);
  expect(output).toContain(`"${30_000 - kept} lines were dropped: `);
});

test("logging a fatal error does not block when the output is not read", async () => {
  const { path, fd } = makePipe();
  const log = await open(fd, false);
  for (let i = 0; i < 100; i++) log.info("x".repeat(1000));
  log.fatal("last");
  // The call has returned although the pipe filled up before the last line.
  const reader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  const buffer = Buffer.alloc(1024 * 1024);
  const written = buffer.toString("utf8", 0, readSync(reader, buffer));
  closeSync(reader);
  expect(written).toContain("x".repeat(1000));
  expect(written).not.toContain("last");
});
