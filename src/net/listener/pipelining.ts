/**
 * Shares the event loop and the memory of a node fairly between clients.
 *
 * - Thousands of connections may send requests at the same moment. Parsing them all would delay
 *   heartbeats for seconds, so reading pauses when the iteration's time budget is spent.
 * - A client may send more requests before the first response (pipelining). Only a few of them run
 *   at once, because a few kilobytes can request gigabytes. While more are queued, the connection
 *   is not read.
 */
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Scheduler } from "../../lib/scheduler.ts";
import { FairShares } from "../../lib/fair-shares.ts";
import { HiddenField } from "../../lib/hidden-field.ts";
import { TransientSet } from "../../lib/transient-map.ts";
import { Client, guardConnection } from "./client.ts";
import { stopParser } from "./node-internals.ts";

type TimeBudget = Pick<Scheduler, "hasTime" | "defer" | "mayStart" | "deferStart" | "guard">;

/**
 * Pauses all client sockets when the iteration's time budget is spent. The budget is checked on
 * each request. Returns a function that checks it for each chunk of a request body.
 */
export function limitReading(server: Server, scheduler: TimeBudget): () => void {
  const open = new TransientSet<Socket>();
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
  /** How many requests of one connection run concurrently. The others wait. */
  readonly inFlightMax: number;
  /**
   * The limits on waiting requests, per connection and in total. Node.js parses all requests in
   * each 64 KiB read, so a connection that exceeds a limit is closed.
   */
  readonly queuedPerConnectionMax: number;
  readonly waitingMax: number;
  /** Called when a request arrives. Returns false if it has refused the request. */
  readonly admit?: (response: ServerResponse) => boolean;
}

type Handler = (request: IncomingMessage, response: ServerResponse) => void;

/** Limits pipelined requests. The server must have exactly one `request` listener. */
export function limitPipelines(
  server: Server,
  limits: PipelineLimits,
  scheduler: TimeBudget,
): void {
  const [handle] = server.listeners("request") as Handler[];
  server.removeAllListeners("request");
  const pipelines = new HiddenField<Socket, Pipeline>();
  const begin = (response: ServerResponse) => handle?.call(server, response.req, response);
  const context = { ...limits, scheduler, waiting: new FairShares(limits.waitingMax), begin };
  server.on("request", (request, response) => {
    if (limits.admit?.(response) === false) return;
    const { socket } = request;
    let pipeline = pipelines.get(socket);
    if (pipeline === undefined) {
      pipeline = new Pipeline(socket, context);
      pipelines.set(socket, pipeline);
    }
    pipeline.enter(response);
  });
}

interface PipelineContext extends PipelineLimits {
  readonly scheduler: TimeBudget;
  /** The waiting requests, counted by client address. */
  readonly waiting: FairShares;
  /** Runs the request handler for `response.req`. */
  readonly begin: (response: ServerResponse) => void;
}

/** The pending requests of one connection. */
class Pipeline {
  readonly #socket: Socket;
  readonly #address: string;
  readonly #context: PipelineContext;
  readonly #waiting: ServerResponse[] = [];
  #inFlight = 0;
  #isNextScheduled = false;
  readonly #leave = () => {
    this.#inFlight -= 1;
    if (this.#socket.destroyed) this.#dropQueued();
    else this.#scheduleNext();
  };
  /** Node.js resumes a connection after each request, so it must be paused again. */
  readonly #stayPaused = () => {
    this.#socket.pause();
  };

  constructor(socket: Socket, context: PipelineContext) {
    this.#socket = socket;
    this.#address = Client.of(socket).address;
    this.#context = context;
  }

  /** Starts the request, or queues it. A queued request is dropped if the connection closes. */
  enter(response: ServerResponse): void {
    const { scheduler, inFlightMax, queuedPerConnectionMax, waiting } = this.#context;
    const ahead = this.#waiting.length;
    if (ahead === 0 && this.#inFlight < inFlightMax && scheduler.mayStart()) {
      return this.#begin(response);
    }
    if (ahead > queuedPerConnectionMax || (ahead > 0 && !waiting.hasRoom(this.#address))) {
      return abortConnection(this.#socket);
    }
    this.#waiting.push(response);
    if (ahead > 0) waiting.take(this.#address);
    // With only one waiting request, keep reading, so that a disconnect is detected.
    if (ahead === 1) this.#socket.on("resume", this.#stayPaused).pause();
    this.#scheduleNext();
  }

  /** Begins the request that has waited longest. */
  #beginNext(): void {
    this.#isNextScheduled = false;
    // The client is gone, so its waiting requests are dropped.
    if (this.#socket.destroyed) return this.#dropQueued();
    const next = this.#waiting.shift();
    const { length } = this.#waiting;
    if (length > 0) this.#context.waiting.release(this.#address);
    if (length === 1) this.#socket.off("resume", this.#stayPaused).resume();
    if (next !== undefined) this.#begin(next);
    this.#scheduleNext();
  }

  #begin(response: ServerResponse): void {
    this.#inFlight += 1;
    // The event fires only once, and `on` is faster than `once`.
    response.on("close", this.#leave);
    guardConnection(this.#context.scheduler.guard, this.#socket, () =>
      this.#context.begin(response),
    );
    // Node would keep the body of a refused request until the earlier responses are sent.
    if (response.socket === null && response.writableEnded) response.req.resume();
  }

  #scheduleNext(): void {
    const { inFlightMax, scheduler } = this.#context;
    if (this.#isNextScheduled || this.#waiting.length === 0 || this.#inFlight >= inFlightMax)
      return;
    // Starts one request per slice, so that connections are served round-robin.
    this.#isNextScheduled = true;
    scheduler.deferStart("a request that has waited", () => this.#beginNext());
  }

  /**
   * Frees the queue slots only after the socket closes, so that a connection cannot refill them
   * within one event loop iteration.
   */
  #dropQueued(): void {
    const { length } = this.#waiting.splice(0);
    if (length > 1) this.#context.waiting.release(this.#address, length - 1);
  }
}

/** Closes a connection at once, without parsing the rest of its input. */
export function abortConnection(socket: Socket): void {
  stopParser(socket);
  socket.destroy();
}
