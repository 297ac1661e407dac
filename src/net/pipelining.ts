/**
 * Shares the event loop and the memory of a node fairly between clients.
 *
 * - Thousands of connections may send requests at the same moment. To parse all of them takes
 *   seconds without a heartbeat, so one turn of reading ends early.
 * - A client may send more requests before the first response (pipelining). Only a few of them run
 *   at once, as some kilobytes could ask for gigabytes. While more wait, the connection is not
 *   read.
 */
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { Shares } from "../lib/shares.ts";
import { Client } from "./client.ts";
import { stopParser } from "./node-internals.ts";

/** After this time, no other connection is read in the same turn. */
const READING_MS = 20;

/**
 * Limits how long a server reads from its clients in one turn of the event loop. It notices
 * requests by itself. Returns a function to call for each part of a request body.
 */
export function limitReading(server: Server, turnMs = READING_MS): () => void {
  const open = new Set<Socket>();
  const paused: Socket[] = [];
  let beganAt: number | null = null;
  const endTurn = () => {
    beganAt = null;
    for (const socket of paused.splice(0)) socket.resume();
  };
  const onRead = () => {
    if (beganAt === null) {
      beganAt = performance.now();
      setImmediate(endTurn);
    } else if (paused.length === 0 && performance.now() - beganAt > turnMs) {
      paused.push(...[...open].filter((socket) => !socket.isPaused()));
      for (const socket of paused) socket.pause();
    }
  };
  server.on("connection", (socket) => {
    open.add(socket);
    socket.once("close", () => open.delete(socket));
  });
  server.prependListener("request", onRead);
  return onRead;
}

export interface PipelineLimits {
  /** Requests of all connections that begin in one turn of the event loop. */
  readonly turnMax: number;
  /** Requests of one connection in progress at once. Others wait. */
  readonly atWorkMax: number;
  /**
   * Waiting requests of one connection, and of all. Node parses all requests in the 64 KiB that it
   * reads at once, so a connection that exceeds the limit is closed.
   */
  readonly aheadMax: number;
  readonly waitingMax: number;
}

type Handler = (request: IncomingMessage, response: ServerResponse) => void;

/** Limits pipelined requests. The server must have exactly one `request` listener. */
export function limitPipelines(server: Server, limits: PipelineLimits): void {
  const [handle] = server.listeners("request") as Handler[];
  server.removeAllListeners("request");
  const pipelines = new WeakMap<Socket, Pipeline>();
  const queue = new Queue(limits.turnMax);
  const begin = (response: ServerResponse) => handle?.call(server, response.req, response);
  const room = { ...limits, queue, waiting: new Shares(limits.waitingMax), begin };
  server.on("request", (request, response) => {
    const { socket } = request;
    let pipeline = pipelines.get(socket);
    if (pipeline === undefined) {
      pipeline = new Pipeline(socket, room);
      pipelines.set(socket, pipeline);
    }
    pipeline.enter(response);
  });
}

/**
 * Begins only some of the waiting requests in each turn of the event loop, so that heartbeats go
 * out in between. The connections take turns.
 */
class Queue {
  readonly #turnMax: number;
  readonly #connections = new Set<Pipeline>();
  /** Requests that may still begin in this turn. */
  #left: number;
  #isScheduled = false;

  constructor(turnMax: number) {
    this.#turnMax = turnMax;
    this.#left = turnMax;
  }

  /** Returns whether a new request may begin now, and counts it if so. */
  admits(): boolean {
    this.#schedule();
    if (this.#left === 0 || this.#connections.size > 0) return false;
    this.#left -= 1;
    return true;
  }

  /** Calls `beginNext` of the connection when it is its turn. */
  add(connection: Pipeline): void {
    this.#connections.add(connection);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => this.#beginTurn());
  }

  #beginTurn(): void {
    this.#isScheduled = false;
    this.#left = this.#turnMax;
    // A connection with more requests joins the end of the queue.
    for (const connection of this.#connections) {
      if (this.#left === 0) return this.#schedule();
      this.#left -= 1;
      this.#connections.delete(connection);
      connection.beginNext();
    }
  }
}

interface Room extends PipelineLimits {
  readonly queue: Queue;
  /** By addresses of clients. */
  readonly waiting: Shares;
  /** Handles the request of this response. */
  readonly begin: (response: ServerResponse) => void;
}

/** The requests of one connection that are not answered yet. */
class Pipeline {
  readonly #socket: Socket;
  readonly #address: string;
  readonly #room: Room;
  readonly #waiting: ServerResponse[] = [];
  #atWork = 0;
  readonly #leave = () => {
    this.#atWork -= 1;
    if (this.#socket.destroyed) this.#forget();
    else this.#queueUp();
  };
  /** Node resumes a connection after each request. */
  readonly #stayPaused = () => {
    this.#socket.pause();
  };

  constructor(socket: Socket, room: Room) {
    this.#socket = socket;
    this.#address = Client.of(socket).address;
    this.#room = room;
  }

  /** Begins when it is the request's turn; never, if the connection is closed before. */
  enter(response: ServerResponse): void {
    const { queue, atWorkMax, aheadMax, waiting } = this.#room;
    const ahead = this.#waiting.length;
    if (ahead === 0 && this.#atWork < atWorkMax && queue.admits()) {
      return this.#begin(response);
    }
    if (ahead > aheadMax || (ahead > 0 && !waiting.hasRoom(this.#address))) {
      return cut(this.#socket);
    }
    this.#waiting.push(response);
    if (ahead > 0) waiting.take(this.#address);
    // With one waiting request, reading goes on, as it shows when the client leaves.
    if (ahead === 1) this.#socket.on("resume", this.#stayPaused).pause();
    this.#queueUp();
  }

  /** Begins the request that has waited longest. */
  beginNext(): void {
    // The client is gone, so its waiting requests are dropped.
    if (this.#socket.destroyed) return this.#forget();
    const next = this.#waiting.shift();
    const { length } = this.#waiting;
    if (length > 0) this.#room.waiting.give(this.#address);
    if (length === 1) this.#socket.off("resume", this.#stayPaused).resume();
    if (next !== undefined) this.#begin(next);
    this.#queueUp();
  }

  #begin(response: ServerResponse): void {
    this.#atWork += 1;
    // It comes once, and `once` would take longer.
    response.on("close", this.#leave);
    this.#room.begin(response);
  }

  #queueUp(): void {
    const { atWorkMax, queue } = this.#room;
    if (this.#waiting.length > 0 && this.#atWork < atWorkMax) queue.add(this);
  }

  /** Only closed connections give their room back, or one could take all of it in a turn. */
  #forget(): void {
    const { length } = this.#waiting.splice(0);
    if (length > 1) this.#room.waiting.give(this.#address, length - 1);
  }
}

/** Closes a connection at once, without parsing the rest of its input. */
function cut(socket: Socket): void {
  stopParser(socket);
  socket.destroy();
}
