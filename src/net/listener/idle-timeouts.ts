/**
 * The idle timeouts of HTTP/1 connections. Node.js would replace a connection's timer twice for
 * each request, and restart it at each read and write. Here a busy connection has no timer: a sweep
 * starts the timers of the connections that have had no request since the last one.
 */
import type { Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { TransientMap } from "../../lib/transient-map.ts";
import { nextResponseOf } from "./nodejs-internals.ts";

export interface IdleTimeouts {
  /** Applies before the first request, and while a request is being received or handled. */
  readonly socketTimeoutMs: number;
  /** Applies between two requests. */
  readonly keepAliveTimeoutMs: number;
}

/** The interval as a fraction of the shorter timeout. A timer starts up to two intervals late. */
const SWEEP_SHARE = 1 / 100;
/** As in Node.js, a connection outlasts the timeout that its client was told by this long. */
const KEEP_ALIVE_MARGIN_MS = 1_000;

export function sweepIdleConnections(server: Server, timeouts: IdleTimeouts): void {
  const { socketTimeoutMs, keepAliveTimeoutMs } = timeouts;
  const sweepMs = SWEEP_SHARE * Math.min(socketTimeoutMs, keepAliveTimeoutMs);
  /** The connections without a timer, and whether each has been used since the last sweep. */
  const busy = new TransientMap<Socket, boolean>();
  let sweeper: NodeJS.Timeout | null = null;
  const sweep = (): void => {
    for (const [socket, isUsed] of busy) {
      if (isUsed) busy.set(socket, false);
      else startTimer(socket);
    }
    sweeper = busy.size > 0 ? setTimeout(sweep, sweepMs).unref() : null;
  };
  const startTimer = (socket: Socket): void => {
    const response = nextResponseOf(socket);
    // With pipelined requests, an earlier sweep may have seen the same response.
    response?.off("close", onResponded).on("close", onResponded);
    const idleMs = keepAliveTimeoutMs + KEEP_ALIVE_MARGIN_MS;
    const isBetweenRequests = response === null && socket.bytesWritten > 0;
    socket.setTimeout(isBetweenRequests ? idleMs : socketTimeoutMs);
    busy.delete(socket);
  };
  const onUsed = (socket: Socket): void => {
    const isUsed = busy.get(socket);
    if (isUsed === true || socket.destroyed) return;
    if (isUsed === undefined) socket.setTimeout(0);
    busy.set(socket, true);
    sweeper ??= setTimeout(sweep, sweepMs).unref();
  };
  function onResponded(this: ServerResponse): void {
    onUsed(this.req.socket);
  }
  server.timeout = 0;
  server.keepAliveTimeout = 0;
  server.on("connection", (socket) => {
    socket.once("close", () => busy.delete(socket));
    onUsed(socket);
  });
  server.on("request", ({ socket }) => onUsed(socket));
}
