/**
 * Starts the requests of HTTP/1 connections when the scheduler has time for them.
 *
 * A client may send more requests before the first response (pipelining). Only a few of them run at
 * once, because a few kilobytes can request gigabytes. While more are queued, the connection is not
 * read. Only reads run in parallel, so that requests take effect in their order (RFC 9112, section
 * 9.3.2).
 */
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Scheduler, TrafficKind } from "../../lib/scheduler.ts";
import { FairShares } from "../../lib/fair-shares.ts";
import { HiddenField } from "../../lib/hidden-field.ts";
import { hasBodyWithin, isSafe } from "./http-message.ts";
import { Client, guardConnection } from "./client.ts";
import { stopParser } from "./nodejs-internals.ts";

type RequestScheduler = Pick<Scheduler, "mayStart" | "defer" | "deferStart" | "guard">;

export interface PipelineLimits {
  /** How many reads of one connection run concurrently. The others wait. */
  readonly inFlightMax: number;
  /**
   * The limits on requests beyond that, per connection and in total. Node.js parses all requests in
   * each 64 KiB read, so a connection that exceeds a limit is closed.
   */
  readonly queuedPerConnectionMax: number;
  readonly waitingMax: number;
  /** Called when a request arrives. Returns false if it is closing the connection instead. */
  readonly admit?: (response: ServerResponse) => boolean;
  /** Renewals have their own share of the time, and wait apart from other requests. */
  readonly isRenewal?: (request: IncomingMessage) => boolean;
}

type Handler = (request: IncomingMessage, response: ServerResponse) => void;

/** Limits pipelined requests. The server must have exactly one `request` listener. */
export function limitPipelines(
  server: Server,
  limits: PipelineLimits,
  scheduler: RequestScheduler,
): void {
  const [handle] = server.listeners("request") as Handler[];
  server.removeAllListeners("request");
  const pipelines = new HiddenField<Socket, Pipeline>();
  const begin = (response: ServerResponse) => handle?.call(server, response.req, response);
  const context = { ...limits, scheduler, waiting: new FairShares(limits.waitingMax), begin };
  server.on("request", (request, response) => {
    const { socket } = request;
    if (!socket.writable || limits.admit?.(response) === false) return stopParser(socket);
    let pipeline = pipelines.get(socket);
    if (pipeline === undefined) {
      pipeline = new Pipeline(socket, context);
      pipelines.set(socket, pipeline);
    }
    pipeline.enter(response);
  });
}

interface PipelineContext extends PipelineLimits {
  readonly scheduler: RequestScheduler;
  /** The waiting requests, counted by client address. */
  readonly waiting: FairShares;
  /** Runs the request handler for `response.req`. */
  readonly begin: (response: ServerResponse) => void;
}

/** Waiting bodies are not charged to the memory budget, so a larger total pauses the connection. */
const WAITING_BODY_BYTES = 32 * 1024;

/** The pending requests of one connection. */
class Pipeline {
  readonly #socket: Socket;
  readonly #address: string;
  readonly #context: PipelineContext;
  readonly #waiting: ServerResponse[] = [];
  #inFlight = 0;
  /** Whether the requests in flight are reads. Any other request runs alone. */
  #isReading = true;
  /** How many of the waiting requests count against the limits. */
  #excess = 0;
  #isPaused = false;
  #isNextScheduled = false;
  readonly #leave = () => {
    this.#inFlight -= 1;
    if (!this.#socket.writable) this.#dropQueued();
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
    const isNext = ahead === 0 && this.#mayRun(response);
    if (isNext && scheduler.mayStart(this.#trafficOf(response))) return this.#begin(response);
    const isExcess = ahead > 0 && ahead + this.#inFlight > inFlightMax;
    if (isExcess) {
      const hasRoom = this.#excess < queuedPerConnectionMax && waiting.hasRoom(this.#address);
      if (!hasRoom) return abortConnection(this.#socket);
      waiting.take(this.#address);
      this.#excess += 1;
    }
    // While the waiting requests hold little memory, keep reading, to detect a disconnect.
    if (isExcess || (ahead > 0 && !this.#hasRoomForBody(response))) this.#setPaused(true);
    this.#waiting.push(response);
    this.#scheduleNext();
  }

  /** The first waiting body does not count, because Node.js limits each body's buffer. */
  #hasRoomForBody({ req }: ServerResponse): boolean {
    const used = this.#waiting
      .slice(1)
      .reduce((sum, each) => sum + Number(each.req.headers["content-length"] ?? 0), 0);
    return hasBodyWithin(req, WAITING_BODY_BYTES - used);
  }

  #mayRun({ req }: ServerResponse): boolean {
    if (this.#inFlight === 0) return true;
    return this.#isReading && isSafe(req.method) && this.#inFlight < this.#context.inFlightMax;
  }

  #trafficOf({ req }: ServerResponse): TrafficKind {
    return this.#context.isRenewal?.(req) === true ? "renewals" : "HTTP/1";
  }

  #setPaused(isPaused: boolean): void {
    if (isPaused === this.#isPaused) return;
    this.#isPaused = isPaused;
    if (isPaused) this.#socket.on("resume", this.#stayPaused).pause();
    else this.#socket.off("resume", this.#stayPaused).resume();
  }

  /** Begins the request that has waited longest. */
  #beginNext(): void {
    this.#isNextScheduled = false;
    // The client is gone, or a response has closed the connection (RFC 9112, section 9.6).
    if (!this.#socket.writable) return this.#dropQueued();
    const next = this.#waiting.shift();
    this.#release(Math.min(this.#excess, 1));
    if (this.#waiting.length <= 1) this.#setPaused(false);
    if (next !== undefined) this.#begin(next);
    this.#scheduleNext();
  }

  #begin(response: ServerResponse): void {
    this.#inFlight += 1;
    this.#isReading = isSafe(response.req.method);
    // The event fires only once, and `on` is faster than `once`.
    response.on("close", this.#leave);
    guardConnection(this.#context.scheduler.guard, this.#socket, () =>
      this.#context.begin(response),
    );
    // Node would keep the body of a refused request until the earlier responses are sent.
    if (response.socket === null && response.writableEnded) response.req.resume();
  }

  #scheduleNext(): void {
    const next = this.#waiting[0];
    if (this.#isNextScheduled || next === undefined || !this.#mayRun(next)) return;
    // Starts one request per slice, so that connections are served round-robin.
    this.#isNextScheduled = true;
    const { scheduler } = this.#context;
    const begin = (): void => this.#beginNext();
    // After an accept burst, `deferStart` would put a renewal behind all requests that were held.
    if (this.#trafficOf(next) === "renewals") scheduler.defer("a renewal that has waited", begin);
    else scheduler.deferStart("a request that has waited", begin);
  }

  /**
   * Frees the queue slots only once the socket is closing, so that a connection cannot refill them
   * within one event loop iteration.
   */
  #dropQueued(): void {
    this.#waiting.length = 0;
    this.#release(this.#excess);
  }

  #release(count: number): void {
    this.#excess -= count;
    if (count > 0) this.#context.waiting.release(this.#address, count);
  }
}

/** Closes a connection at once, without parsing the rest of its input. */
export function abortConnection(socket: Socket): void {
  stopParser(socket);
  socket.destroy();
}
