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
import type { Scheduler } from "../lib/scheduler.ts";
import { FairShares } from "../lib/fair-shares.ts";
import { Client, guardConnection } from "./client.ts";
import { stopParser } from "./node-internals.ts";

type Budget = Pick<Scheduler, "hasTime" | "defer" | "guard">;

/**
 * Stops reading from the clients of a server when the time of an iteration is used up. It notices
 * requests by itself. Returns a function to call for each part of a request body.
 */
export function limitReading(server: Server, scheduler: Budget): () => void {
  const open = new Set<Socket>();
  let paused: Socket[] | null = null;
  const resume = () => {
    for (const socket of paused ?? []) socket.resume();
    paused = null;
  };
  const onRead = () => {
    if (paused !== null || scheduler.hasTime()) return;
    paused = [...open].filter((socket) => !socket.isPaused());
    for (const socket of paused) socket.pause();
    scheduler.defer("reading from clients", resume);
  };
  server.on("connection", (socket) => {
    open.add(socket);
    socket.once("close", () => open.delete(socket));
  });
  server.prependListener("request", onRead);
  return onRead;
}

export interface PipelineLimits {
  /** Requests of one connection in progress at once. Others wait. */
  readonly atWorkMax: number;
  /**
   * Waiting requests of one connection, and of all. Node parses all requests in the 64 KiB that it
   * reads at once, so a connection that exceeds the limit is closed.
   */
  readonly aheadMax: number;
  readonly waitingMax: number;
  /** Called when a request arrives. Returns false if it has refused the request. */
  readonly admit?: (response: ServerResponse) => boolean;
}

type Handler = (request: IncomingMessage, response: ServerResponse) => void;

/** Limits pipelined requests. The server must have exactly one `request` listener. */
export function limitPipelines(server: Server, limits: PipelineLimits, scheduler: Budget): void {
  const [handle] = server.listeners("request") as Handler[];
  server.removeAllListeners("request");
  const pipelines = new WeakMap<Socket, Pipeline>();
  const begin = (response: ServerResponse) => handle?.call(server, response.req, response);
  const room = { ...limits, scheduler, waiting: new FairShares(limits.waitingMax), begin };
  server.on("request", (request, response) => {
    if (limits.admit?.(response) === false) return;
    const { socket } = request;
    let pipeline = pipelines.get(socket);
    if (pipeline === undefined) {
      pipeline = new Pipeline(socket, room);
      pipelines.set(socket, pipeline);
    }
    pipeline.enter(response);
  });
}

interface Room extends PipelineLimits {
  readonly scheduler: Budget;
  /** By addresses of clients. */
  readonly waiting: FairShares;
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
  #isQueued = false;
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
    const { scheduler, atWorkMax, aheadMax, waiting } = this.#room;
    const ahead = this.#waiting.length;
    if (ahead === 0 && this.#atWork < atWorkMax && scheduler.hasTime()) {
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
  #beginNext(): void {
    this.#isQueued = false;
    // The client is gone, so its waiting requests are dropped.
    if (this.#socket.destroyed) return this.#forget();
    const next = this.#waiting.shift();
    const { length } = this.#waiting;
    if (length > 0) this.#room.waiting.release(this.#address);
    if (length === 1) this.#socket.off("resume", this.#stayPaused).resume();
    if (next !== undefined) this.#begin(next);
    this.#queueUp();
  }

  #begin(response: ServerResponse): void {
    this.#atWork += 1;
    // It comes once, and `once` would take longer.
    response.on("close", this.#leave);
    guardConnection(this.#room.scheduler.guard, this.#socket, () => this.#room.begin(response));
    // Node would keep the body of a refused request until the earlier responses are sent.
    if (response.socket === null && response.writableEnded) response.req.resume();
  }

  #queueUp(): void {
    const { atWorkMax, scheduler } = this.#room;
    if (this.#isQueued || this.#waiting.length === 0 || this.#atWork >= atWorkMax) return;
    // One request at a time, so that the connections take turns.
    this.#isQueued = true;
    scheduler.defer("a request that has waited", () => this.#beginNext());
  }

  /** Only closed connections give their room back, or one could take all of it in a turn. */
  #forget(): void {
    const { length } = this.#waiting.splice(0);
    if (length > 1) this.#room.waiting.release(this.#address, length - 1);
  }
}

/** Closes a connection at once, without parsing the rest of its input. */
export function cut(socket: Socket): void {
  stopParser(socket);
  socket.destroy();
}
