/**
 * Limits how much is read from HTTP/1 clients in one iteration of the event loop. Thousands of
 * connections may send requests at the same moment, and parsing them all would delay heartbeats for
 * seconds.
 */
import type { IncomingMessage, Server } from "node:http";
import type { Socket } from "node:net";
import type { Scheduler, TrafficKind } from "../../lib/scheduler.ts";
import { TransientMap } from "../../lib/transient-map.ts";

type ReadScheduler = Pick<Scheduler, "hasTime" | "defer">;

interface Connection {
  readonly socket: Socket;
  /** The group of its latest request. The next request is unknown until it has been read. */
  group: ReadGroup;
  /** The round of that group in which it was last read. */
  round: number;
}

/**
 * Checks the time budget on each request. Returns a function that checks it for each chunk of a
 * request body.
 */
export function limitReading(
  server: Server,
  scheduler: ReadScheduler,
  isRenewal: (request: IncomingMessage) => boolean,
): (socket: Socket) => void {
  const open = new TransientMap<Socket, Connection>();
  const ordinary = new ReadGroup("HTTP/1", open, scheduler);
  const renewals = new ReadGroup("renewals", open, scheduler);
  server.on("connection", (socket) => {
    open.set(socket, { socket, group: ordinary, round: ordinary.round });
    socket.once("close", () => open.delete(socket));
  });
  server.prependListener("request", (request) => {
    const connection = open.get(request.socket);
    if (connection === undefined) return;
    connection.group.onRead(connection);
    connection.group = isRenewal(request) ? renewals : ordinary;
    connection.round = connection.group.round;
  });
  return (socket) => {
    const connection = open.get(socket);
    connection?.group.onRead(connection);
  };
}

/**
 * Pauses its connections when their budget is spent, and resumes them in rounds. A connection that
 * has been read stays paused until the others have had their turn. Otherwise the system would
 * report the same connections first in each iteration, and those would use up the budget.
 */
class ReadGroup {
  round = 0;
  readonly #traffic: TrafficKind;
  readonly #open: TransientMap<Socket, Connection>;
  readonly #scheduler: ReadScheduler;
  #paused: Connection[] = [];
  #isPaused = false;
  /** Whether a connection has had its turn since the last resumption. If not, the round is over. */
  #hasAdvanced = true;

  constructor(
    traffic: TrafficKind,
    open: TransientMap<Socket, Connection>,
    scheduler: ReadScheduler,
  ) {
    this.#traffic = traffic;
    this.#open = open;
    this.#scheduler = scheduler;
  }

  onRead(connection: Connection): void {
    this.#hasAdvanced ||= connection.round !== this.round;
    connection.round = this.round;
    if (!this.#isPaused && !this.#scheduler.hasTime(this.#traffic)) this.#pause();
  }

  #pause(): void {
    this.#isPaused = true;
    for (const connection of this.#open.values()) {
      if (connection.group !== this || connection.socket.isPaused()) continue;
      connection.socket.pause();
      this.#paused.push(connection);
    }
    this.#scheduler.defer("reading from clients", () => {
      this.#isPaused = false;
      if (!this.#hasAdvanced) this.round += 1;
      this.#resumeUnread();
      setImmediate(() => this.#endRoundIfIdle());
    });
  }

  /** Without another pause, every connection that was resumed has been read, or has no input. */
  #endRoundIfIdle(): void {
    if (this.#isPaused) return;
    this.round += 1;
    this.#resumeUnread();
  }

  #resumeUnread(): void {
    const paused = this.#paused;
    this.#paused = [];
    this.#hasAdvanced = false;
    for (const connection of paused) {
      const isRead = connection.group === this && connection.round === this.round;
      if (isRead) this.#paused.push(connection);
      else connection.socket.resume();
    }
  }
}
