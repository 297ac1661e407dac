/** Limits on the number of watches, and on the work done for them in one turn. */

export interface WatchLimits {
  readonly watchersMax: number;
  /** The pause between two rounds of sending under load. The changes of a round share a write. */
  readonly roundMs: number;
  /**
   * The delay added after a round per message sent, up to `roundMsMax`. Batching more events into a
   * message is much cheaper for both the node and its clients.
   */
  readonly messageMs: number;
  readonly roundMsMax: number;
  /** Up to this much idle time counts toward `roundMs`, so that a short burst is not delayed. */
  readonly burstMs: number;
  /** The maximum number of watchers written to in one turn of the event loop. */
  readonly writesPerTurn: number;
  /** The maximum number of changes read from the history in one turn. */
  readonly sliceChanges: number;
  /**
   * The maximum number of events collected at once. A change is one event for each group that
   * selects it, so a large transaction under many overlapping ranges could exhaust memory.
   */
  readonly eventsMax: number;
  /**
   * The approximate size of one write to a watcher, and the encoding budget of one turn. An event
   * is never split.
   */
  readonly sliceBytes: number;
  /** The idle time before a progress event is sent. A watch can override it. */
  readonly progressMs: number;
  /** The interval between keep-alives on each connection. */
  readonly keepAliveMs: number;
  /** A client that reads nothing for this long is disconnected. */
  readonly stallMs: number;
  /** A node that is behind keeps a new watch for this long, so that it can read the history. */
  readonly graceMs: number;
  /** How often the four timeouts above are checked. */
  readonly tickMs: number;
}

export const watchLimits: WatchLimits = {
  // A single load balancer in front of all clients can hold 10,000 of these.
  watchersMax: 11_000,
  roundMs: 2,
  // Several times the cost of sending a message, so that watches use a small share of the CPU.
  messageMs: 0.1,
  roundMsMax: 30,
  burstMs: 30,
  // These writes take a few milliseconds, which does not delay heartbeats.
  writesPerTurn: 500,
  // Must be at least the number of changes applied per turn, or a watcher might never catch up.
  sliceChanges: 1_000,
  // Collecting this many takes a few milliseconds.
  eventsMax: 50_000,
  sliceBytes: 256 * 1024,
  progressMs: 10_000,
  keepAliveMs: 15_000,
  stallMs: 30_000,
  // Much longer than an election. The service raises it with the election timeout.
  graceMs: 10_000,
  tickMs: 250,
};
