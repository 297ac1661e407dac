/** How many watches there can be, and how much work is done at a time. */

export interface WatchLimits {
  readonly watchersMax: number;
  /** The shortest time between two rounds of sending. The changes of a round share a write. */
  readonly roundMs: number;
  /**
   * After a round for many watchers, the time grows by this for each message, up to `roundMsMax`.
   * Events that share a message cost the node and its clients much less.
   */
  readonly messageMs: number;
  readonly roundMsMax: number;
  /** How many watchers are sent something in one turn of the event loop. */
  readonly writesPerTurn: number;
  /** How many changes of the history are read in one turn. */
  readonly sliceChanges: number;
  /**
   * How many events are collected at once. A change is one event for each group that selects it, so
   * one large transaction under many overlapping ranges has more than fit into memory.
   */
  readonly eventsMax: number;
  /**
   * About how many bytes are sent to a watcher at once, and how many are encoded in one turn. One
   * event is never cut.
   */
  readonly sliceBytes: number;
  /** After so long without an event, a progress event is sent. A watch can have its own time. */
  readonly progressMs: number;
  /** How often a comment is sent over each connection. */
  readonly keepAliveMs: number;
  /** A client that reads nothing for so long is disconnected. */
  readonly stallMs: number;
  /** After so long without a leader the node may miss changes, and ends its watches. */
  readonly leaderlessMs: number;
  /** How often the four times above are checked. */
  readonly tickMs: number;
}

export const watchLimits: WatchLimits = {
  // A balancer in front of all clients can have 10,000 of them.
  watchersMax: 11_000,
  roundMs: 10,
  // Several times what a message costs, so watches leave most of the time for other work.
  messageMs: 0.1,
  roundMsMax: 30,
  // This takes a few milliseconds, so that heartbeats are not delayed.
  writesPerTurn: 500,
  // With fewer than the node applies in one turn, a watcher might never catch up.
  sliceChanges: 1_000,
  // To collect so many takes some milliseconds.
  eventsMax: 50_000,
  sliceBytes: 256 * 1024,
  progressMs: 10_000,
  keepAliveMs: 15_000,
  stallMs: 30_000,
  // An election takes much less. The service raises this with the election timeout.
  leaderlessMs: 10_000,
  tickMs: 250,
};
