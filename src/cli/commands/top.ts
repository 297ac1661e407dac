/** `quorate top`: shows a live view of the cluster. */
import { setTimeout as sleep } from "node:timers/promises";
import { type Command, Option } from "commander";
import type { Caller } from "../../client/transport/caller.ts";
import { isTransient, QuorateError } from "../../client/error.ts";
import { LinkedController } from "../../client/linked-controller.ts";
import { unlessRefused } from "../../lib/system.nodejs.ts";
import { interruptible } from "../exit.ts";
import { Output } from "../output/output.ts";
import { sessionAction, type Session, withCommonOptions } from "../session.ts";
import { type Overview, printOverview } from "../top/screen.ts";
import { printTraffic } from "../top/traffic.ts";
import { oneLine } from "../../lib/text.ts";

const REDRAW_MS = 1_000;
/** The longest wait for a redraw, so that a hanging node does not freeze the screen for long. */
const REDRAW_TIMEOUT_MAX_MS = 3_000;
const ROWS_DEFAULT = 24;
const REQUEST = { method: "GET", path: "/v1/overview" } as const;

/** Escape sequences that enter and leave the alternate screen, without cursor and line wrap. */
const ENTER_SCREEN = "\u001b[?1049h\u001b[?25l\u001b[?7l";
const LEAVE_SCREEN = "\u001b[?7h\u001b[?25h\u001b[?1049l";
const HOME = "\u001b[H";
const CLEAR_LINE = "\u001b[K";
const CLEAR_REST = "\u001b[J";
const CTRL_C = "\u0003";

export function addTopCommand(program: Command): void {
  const command = program
    .command("top")
    .description("Show a live view of the cluster, updated every second.")
    .addOption(
      new Option("--by <what>", "show the last minute's requests").choices(["prefix", "client"]),
    );
  withCommonOptions(command)
    .addHelpText(
      "after",
      `
Press q to quit. If its node fails, it switches to another one. In a pipe, or with --output json or
raw, it prints the state once and exits. --by prefix counts only the first two levels of a key, so
app/eu/web/1 counts as app/eu/.

Examples:
  quorate top
  quorate top | jq .health
  quorate top --by prefix

Exit codes: 0 success; 3 no node responds; 2 usage error.`,
    )
    .action(sessionAction("read", top));
}

/** Prints one state into this many lines. */
type Screen = (output: Output, rows: number) => Promise<void> | void;
type ReadScreen = (signal?: AbortSignal) => Promise<Screen>;

async function top(session: Session, { by }: { by?: "prefix" | "client" }): Promise<void> {
  const { caller, client, output } = session;
  if (by !== undefined) {
    const read: ReadScreen = async (signal) =>
      printTraffic.bind(null, await client.top(by, { signal }));
    const first = await read();
    return output.format === "table" ? showOn(output, first, read) : first(output, ROWS_DEFAULT);
  }
  const overviews = new OverviewReader(caller);
  const first = await overviews.read();
  if (output.format !== "table") return output.print("", { ...first }, [first.health.state]);
  const read: ReadScreen = async (signal) => printOverview.bind(null, await overviews.read(signal));
  return showOn(output, printOverview.bind(null, first), read);
}

async function showOn(output: Output, first: Screen, read: ReadScreen): Promise<void> {
  if (output.isTerminal) await interruptible((signal) => show(first, read, signal));
  else await first(output, ROWS_DEFAULT);
}

/** Fetches overviews from the endpoints. Falls back to the members from the last overview. */
class OverviewReader {
  readonly #caller: Caller;
  #known: readonly string[] = [];

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  /** Rejects with QuorateError if no node returns an overview. */
  async read(signal?: AbortSignal): Promise<Overview> {
    const limitMs = this.#known.length === 0 ? Number.POSITIVE_INFINITY : REDRAW_TIMEOUT_MAX_MS;
    const options = { timeoutMs: Math.min(this.#caller.timeoutMs, limitMs), signal };
    try {
      const found = await this.#caller.call<Overview>({ kind: "read", ...REQUEST }, options);
      this.#known = found.members.flatMap(({ client_url: url }) => url ?? []);
      return found;
    } catch (error) {
      if (!(error instanceof QuorateError) || !isTransient(error)) throw error;
      const requests = this.#known.map((url) => {
        return this.#caller.callOne<Overview>(url, REQUEST, options);
      });
      return Promise.any(requests).catch(() => {
        signal?.throwIfAborted();
        throw error;
      });
    }
  }
}

/** Redraws the screen until `q` is pressed. */
async function show(first: Screen, read: ReadScreen, signal: AbortSignal) {
  const ending = new LinkedController(signal);
  const stopReading = readKeys(() => ending.abort());
  process.stdout.write(ENTER_SCREEN);
  try {
    await draw(first);
    while (!ending.signal.aborted) {
      await sleep(REDRAW_MS, undefined, { signal: ending.signal });
      await redraw(read, ending.signal);
    }
  } catch (error) {
    signal.throwIfAborted();
    if (!ending.signal.aborted) throw error;
  } finally {
    process.stdout.write(LEAVE_SCREEN);
    stopReading();
  }
}

/** Fetches and draws a screen. After a transient error, draws the error instead. */
async function redraw(read: ReadScreen, signal: AbortSignal): Promise<void> {
  try {
    await draw(await read(signal));
  } catch (error) {
    if (!(error instanceof QuorateError) || !isTransient(error)) throw error;
    await draw((output) => {
      output.printUnescaped(
        `${output.colourize("red", "NO NODE RESPONDS")}  ${oneLine(error.message)}`,
        {},
      );
    });
  }
}

/** Writes a whole screen at once, so that it does not flicker. */
async function draw(print: Screen): Promise<void> {
  const { stdout } = process;
  let text = "";
  const sink = {
    isTTY: true,
    hasColors: () => stdout.hasColors?.() === true,
    write(part: string | Uint8Array) {
      text += String(part);
    },
  };
  await print(new Output(sink), stdout.rows ?? ROWS_DEFAULT);
  const lines = text.trimEnd().replaceAll("\n", `${CLEAR_LINE}\n`);
  stdout.write(`${HOME}${lines}${CLEAR_LINE}${CLEAR_REST}`);
}

/** Calls `end` when `q` or Ctrl-C is pressed. Returns a function that stops listening. */
function readKeys(end: () => void): () => void {
  const { stdin } = process;
  // Raw mode disables line buffering and echo.
  if (stdin.isTTY) unlessRefused(() => stdin.setRawMode(true));
  const onKey = (keys: Buffer) => {
    const text = keys.toString();
    if (text.includes("q") || text.includes(CTRL_C)) end();
  };
  stdin.on("data", onKey);
  return () => {
    if (stdin.isTTY) unlessRefused(() => stdin.setRawMode(false));
    stdin.off("data", onKey).pause();
  };
}
