/** Runs the command line in the test's own process, which takes milliseconds. */
import { PassThrough, Readable, type Writable } from "node:stream";
import { runCommandLine } from "../../src/cli/program.ts";
import { cleanEnv } from "../support/node-process.ts";
import type { RunOptions, Result } from "./run.ts";

interface Options extends RunOptions {
  /** Receives both outputs, which are then not collected. */
  readonly pipe?: Writable;
}

let previous: Promise<unknown> = Promise.resolve();

/**
 * Like `quorate` in run.ts, but in this process and serialized. Do not use it for commands that
 * serve, wait for signals or other commands, read a password, or spawn a program.
 */
export function inProcess(args: readonly string[], given: Options = {}): Promise<Result> {
  const result = previous.then(() => run(args, given));
  previous = result.catch(() => {});
  return result;
}

async function run(args: readonly string[], given: Options): Promise<Result> {
  const printed = { stdout: "", stderr: "" };
  const keyboard = Object.assign(new PassThrough(), { isTTY: true });
  const sink = (name: keyof typeof printed, isTTY = false) => {
    const write = (part: string | Uint8Array, done?: () => void) => {
      printed[name] += Buffer.from(part).toString();
      if (String(part).endsWith("[y/N] ")) {
        void given.answer?.().then((text) => keyboard.write(`${text}\n`));
      }
      done?.();
      return true;
    };
    return Object.assign(new PassThrough(), { write, isTTY });
  };
  const replaced = {
    argv: [process.execPath, "quorate", ...args],
    env: { ...cleanEnv(), ...given.env },
    stdin: given.answer ? keyboard : Readable.from([Buffer.from(given.input ?? "")]),
    stdout: given.pipe ?? sink("stdout", given.terminal),
    stderr: given.pipe ?? sink("stderr"),
  };
  const originals = Object.entries(replaced).map(([name, value]) => {
    const original = Object.getOwnPropertyDescriptor(process, name);
    Object.defineProperty(process, name, { value, configurable: true });
    return [name, original];
  });
  const { exitCode } = process;
  process.exitCode = 0;
  try {
    await runCommandLine();
    return { code: Number(process.exitCode), ...printed };
  } finally {
    process.exitCode = exitCode;
    Object.defineProperties(process, Object.fromEntries(originals));
  }
}
