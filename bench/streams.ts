/**
 * Runs many watchers in a separate process. Most only count bytes, because parsing would take CPU
 * time from the nodes. A few parse events, to sample their latency and size. That is enough because
 * all streams of a node carry the same events.
 */
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:net";
import { monotonicMs } from "./clock.ts";
import { cpuSeconds } from "./child.ts";

/** An event that a parsing watcher has seen, on the clock of `monotonicMs`. */
export interface Sample {
  readonly revision: number;
  /** The scheduled time of the write, taken from the event's value. */
  readonly dueAt: number;
  readonly seenAt: number;
}

/** The statistics between two calls of `take`. */
export interface StreamStats {
  readonly seconds: number;
  /** The estimated number of events for each URL. */
  readonly events: readonly number[];
  readonly bytes: number;
  readonly samples: readonly Sample[];
  /** The CPU time of the watcher process, in seconds. */
  readonly cpu: number;
  /** The number of streams that closed prematurely. */
  readonly lost: number;
}

export interface StreamsOptions {
  readonly urls: readonly string[];
  readonly path: string;
  /** The total number of watchers, spread over the URLs. */
  readonly count: number;
  /** Whether the parsing watchers keep samples in addition to counting events. */
  readonly keepsSamples: boolean;
}

/** A handle to the connected watchers. */
export interface Streams {
  take(): Promise<StreamStats>;
  close(): void;
}

/** One in this many watchers parses events. Not a multiple of three, to cover all nodes. */
const PARSE_EVERY = 100;

/** Connects all watchers, and waits until each has received data. */
export async function openStreams(options: StreamsOptions): Promise<Streams> {
  const child = fork(import.meta.filename, [JSON.stringify(options)]);
  await nextMessage(child);
  return {
    take: () => {
      child.send("take");
      return nextMessage(child) as Promise<StreamStats>;
    },
    close: () => {
      child.kill();
    },
  };
}

async function nextMessage(child: ChildProcess): Promise<unknown> {
  const ended = once(child, "exit").then(() => {
    throw new Error("the watchers ended");
  });
  const [message] = (await Promise.race([once(child, "message"), ended])) as [unknown];
  return message;
}

/** The counters for one URL since the last `take`. */
interface Tally {
  bytes: number;
  parsedBytes: number;
  parsedEvents: number;
}

/** The watchers, inside the child process. */
class Watchers {
  readonly #tallies: readonly Tally[];
  readonly #keepsSamples: boolean;
  #samples: Sample[] = [];
  #takenAt = monotonicMs();
  #cpu = 0;
  #lost = 0;

  constructor({ urls, keepsSamples }: StreamsOptions) {
    this.#tallies = urls.map(() => ({ bytes: 0, parsedBytes: 0, parsedEvents: 0 }));
    this.#keepsSamples = keepsSamples;
  }

  /** Connects one watcher, and resolves when it receives its first bytes. */
  async open(url: string, path: string, at: number): Promise<void> {
    const { hostname, port } = new URL(url);
    const tally = this.#tallies[at % this.#tallies.length] as Tally;
    const parse = at % PARSE_EVERY === 0 ? this.#parser(tally) : null;
    const buffer = parse === null ? SHARED : Buffer.alloc(64 * 1024);
    const first = Promise.withResolvers<void>();
    const callback = (count: number) => {
      tally.bytes += count;
      parse?.(buffer.toString("latin1", 0, count));
      first.resolve();
      return true;
    };
    const socket = connect({ host: hostname, port: Number(port), onread: { buffer, callback } });
    socket.on("close", () => (this.#lost += 1));
    socket.once("error", first.reject);
    socket.write(`GET ${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`);
    await first.promise;
  }

  take(): StreamStats {
    const now = monotonicMs();
    const cpu = cpuSeconds(process.pid);
    const taken = {
      seconds: (now - this.#takenAt) / 1_000,
      events: this.#tallies.map(eventsOf),
      bytes: this.#tallies.reduce((sum, { bytes }) => sum + bytes, 0),
      samples: this.#samples,
      cpu: cpu - this.#cpu,
      lost: this.#lost,
    };
    this.#samples = [];
    this.#takenAt = now;
    this.#cpu = cpu;
    for (const tally of this.#tallies) {
      tally.bytes = 0;
      tally.parsedBytes = 0;
      tally.parsedEvents = 0;
    }
    return taken;
  }

  #parser(tally: Tally): (text: string) => void {
    let rest = "";
    return (text) => {
      tally.parsedBytes += text.length;
      const seenAt = monotonicMs();
      const whole = rest + text;
      let end = 0;
      for (const found of whole.matchAll(EVENT)) {
        tally.parsedEvents += 1;
        end = found.index + found[0].length;
        if (!this.#keepsSamples) continue;
        this.#samples.push({ revision: Number(found[1]), dueAt: Number(found[2]), seenAt });
      }
      rest = whole.slice(Math.max(end, whole.length - EVENT_CHARS_MAX));
    };
  }
}

/** The read buffer of all watchers that do not parse. Its content is ignored. */
const SHARED = Buffer.alloc(256 * 1024);
const EVENT = /id: (\d+)\nevent: put\ndata: \{"key":"[^"]*","value":"([^"]*)"/g;
/** An upper bound on the length of a match of `EVENT`. */
const EVENT_CHARS_MAX = 512;

function eventsOf({ bytes, parsedBytes, parsedEvents }: Tally): number {
  return parsedBytes === 0 ? 0 : Math.round((parsedEvents * bytes) / parsedBytes);
}

async function run(options: StreamsOptions): Promise<void> {
  const watchers = new Watchers(options);
  const { urls, path, count } = options;
  for (let at = 0; at < count; at++) {
    await watchers.open(urls[at % urls.length] as string, path, at);
  }
  process.on("message", () => process.send?.(watchers.take()));
  // The parent process has exited.
  process.on("disconnect", () => process.exit(0));
  process.send?.("connected");
}

if (import.meta.main) await run(JSON.parse(process.argv[2] ?? "") as StreamsOptions);
