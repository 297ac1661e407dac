/** Reads standard input and passwords. */
import { Buffer, isUtf8 } from "node:buffer";
import { fstatSync, openSync, read, readFileSync, writeSync } from "node:fs";
import { createInterface } from "node:readline/promises";
import { type Readable, Writable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { ReadStream } from "node:tty";
import { promisify } from "node:util";
import { InputError } from "../../lib/input-error.ts";
import { readAll } from "../../lib/read-input.nodejs.ts";
import { unlessRefused } from "../../lib/system.nodejs.ts";
import { decodeLeniently, decodeText } from "../../lib/text.nodejs.ts";
import { CommandError, EXIT } from "../exit.ts";

const STDIN = 0;
const STDERR = 2;
/** The limit for all passwords that one command reads from standard input. */
const PASSWORD_BYTES_MAX = 16 * 1024;
/** How long to wait if a non-blocking standard input has no data yet. */
const RETRY_MS = 20;
/** The arguments of this process as bytes, on Linux. */
const COMMAND_LINE = "/proc/self/cmdline";

export function isStandardInput(file: string): boolean {
  return ["-", "/dev/stdin", "/dev/fd/0"].includes(file);
}

/** Throws CommandError for a directory, which Node.js would read as empty input. */
export function standardInput(): Readable {
  if (!fstatSync(STDIN).isDirectory()) return process.stdin;
  throw new CommandError("standard input is a directory, not a file", EXIT.usage);
}

/** Throws CommandError if an argument is not UTF-8, as Node.js has replaced its invalid bytes. */
export function checkArguments(): void {
  const isSuspect = process.argv.some((argument) => argument.includes("\ufffd"));
  if (!isSuspect || unlessRefused(() => isUtf8(readFileSync(COMMAND_LINE))) !== false) return;
  const advice = "convert it, or pass a binary value on standard input (put <key> -)";
  throw new CommandError(`an argument is not UTF-8: ${advice}`, EXIT.usage);
}

/** Reads standard input to its end. Rejects with CommandError if it is too large. */
export async function readStandardInput(): Promise<Uint8Array> {
  try {
    return await readAll(standardInput(), "standard input");
  } catch (error) {
    throw error instanceof InputError ? new CommandError(error.message, EXIT.failed) : error;
  }
}

/** Throws CommandError unless a command that also has `--dry-run` can ask for confirmation. */
export function requireTerminal({ hasDataOnStdin }: { readonly hasDataOnStdin: boolean }): void {
  if (process.stdin.isTTY && !hasDataOnStdin) return;
  const text = "cannot ask for confirmation without a terminal: add --yes or --dry-run";
  throw new CommandError(text, EXIT.usage);
}

/** Prompts for confirmation. Only "y" and "yes" confirm; end of input or an abort counts as no. */
export async function isConfirmed(
  question: string,
  streams: {
    readonly input: NodeJS.ReadableStream;
    readonly output: NodeJS.WritableStream;
    readonly signal?: AbortSignal;
  },
): Promise<boolean> {
  const lines = createInterface({ ...streams, terminal: false });
  const ended = new Promise<string>((resolve) => lines.once("close", () => resolve("")));
  const answer = await Promise.race([lines.question(`${question} [y/N] `), ended]);
  lines.close();
  return /^(y|yes)$/i.test(answer.trim());
}

/** Reads the passwords of one command. Its methods reject with CommandError or InputError. */
export class Passwords {
  readonly #hasDataOnStdin: boolean;
  /** All bytes read from standard input so far. The first ones determine the encoding. */
  readonly #piped = Buffer.alloc(PASSWORD_BYTES_MAX);
  #pipedLength = 0;
  #pipedLines = 0;

  constructor({ hasDataOnStdin = false }: { readonly hasDataOnStdin?: boolean }) {
    this.#hasDataOnStdin = hasDataOnStdin;
  }

  /** Prompts at the terminal without echo, or reads the next line of a piped standard input. */
  async read(what: string): Promise<string> {
    let password: string;
    if (process.stdin.isTTY) password = await askWithoutEcho(what, process.stdin, STDERR);
    else if (this.#hasDataOnStdin) password = await askAtControllingTerminal(what);
    else password = await this.#nextLine();
    if (password !== "") return password;
    throw new CommandError(`enter ${what} at the terminal or on standard input`, EXIT.usage);
  }

  /** Like `read`, but prompts twice at a terminal to catch typos. */
  async readNew(what: string): Promise<string> {
    const password = await this.read(what);
    if (!process.stdin.isTTY || (await this.read("repeat it")) === password) return password;
    throw new CommandError("the passwords do not match: try again", EXIT.usage);
  }

  /** Reads one byte at a time, so that the remaining input is left for a child process. */
  async #nextLine(): Promise<string> {
    const soFar = () => this.#piped.subarray(0, this.#pipedLength);
    for (let byte = await readByte(); byte !== null; byte = await readByte()) {
      if (this.#pipedLength === PASSWORD_BYTES_MAX) {
        throw new CommandError("the password on standard input is too long", EXIT.usage);
      }
      this.#piped[this.#pipedLength++] = byte;
      if (decodeLeniently(soFar(), "standard input").endsWith("\n")) break;
    }
    return decodeText(soFar(), "standard input").split("\n")[this.#pipedLines++] ?? "";
  }
}

/** Returns null at the end of standard input. */
async function readByte(): Promise<number | null> {
  for (;;) {
    try {
      const { bytesRead, buffer } = await promisify(read)(STDIN, Buffer.alloc(1), 0, 1, null);
      return bytesRead === 0 ? null : buffer.readUInt8();
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      if (code === "EAGAIN") await sleep(RETRY_MS);
      else throw new CommandError(`cannot read standard input: ${message}`, EXIT.usage);
    }
  }
}

async function askAtControllingTerminal(what: string): Promise<string> {
  let fd: number;
  try {
    fd = openSync("/dev/tty", "r+");
  } catch {
    const problem = `standard input carries data, and there is no terminal to ask for ${what}`;
    throw new CommandError(
      `${problem}: set QUORATE_TOKEN or QUORATE_USER=name:password`,
      EXIT.usage,
    );
  }
  const terminal = new ReadStream(fd);
  try {
    return await askWithoutEcho(what, terminal, fd);
  } finally {
    terminal.destroy();
  }
}

/** Returns the empty string after Ctrl-C or Ctrl-D. */
async function askWithoutEcho(what: string, input: ReadStream, promptFd: number): Promise<string> {
  const output = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input, output, terminal: true });
  writeSync(promptFd, `${what}: `);
  const password = await new Promise<string>((resolve) => {
    lines.once("line", resolve).once("close", () => resolve(""));
  });
  lines.close();
  writeSync(promptFd, "\n");
  return password;
}
