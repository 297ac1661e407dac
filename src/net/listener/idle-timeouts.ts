/**
 * The idle timeouts of HTTP/1 connections. Node.js would replace a connection's timer twice for
 * each request, and restart it at each read and write. Here a busy connection has no timer: a sweep
 * starts the timers of the connections that have been used since the last one.
 */
import type { Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { TransientSet } from "../../lib/transient-map.ts";
import { nextResponseOf } from "./nodejs-internals.ts";

export interface IdleTimeouts {
  /** Applies while a request is being received or handled. */
  readonly socketTimeoutMs: number;
  /** Applies between two requests. */
  readonly keepAliveTimeoutMs: number;
}

/** A timeout ends late by at most this fraction of the shorter one. */
const SWEEP_SHARE = 1 / 100;
/** As in Node.js, a connection outlasts the timeout that its client was told by this long. */
const KEEP_ALIVE_MARGIN_MS = 1_000;

export function sweepIdleConnections(server: Server, timeouts: IdleTimeouts): void {
  const { socketTimeoutMs, keepAliveTimeoutMs } = timeouts;
  const sweepMs = SWEEP_SHARE * Math.min(socketTimeoutMs, keepAliveTimeoutMs);
  /** The connections without a timer. */
  const used = new TransientSet<Socket>();
  let sweeper: NodeJS.Timeout | null = null;
  const sweep = (): void => {
    sweeper = null;
    for (const socket of used) {
      const response = nextResponseOf(socket);
      // With pipelined requests, an earlier sweep may have seen the same response.
      response?.off("close", onResponded).on("close", onResponded);
      const idleMs = keepAliveTimeoutMs + KEEP_ALIVE_MARGIN_MS;
      socket.setTimeout(response === null ? idleMs : socketTimeoutMs);
    }
    used.clear();
  };
  const onUsed = (socket: Socket): void => {
    if (used.has(socket) || socket.destroyed) return;
    socket.setTimeout(0);
    used.add(socket);
    sweeper ??= setTimeout(sweep, sweepMs).unref();
  };
  function onResponded(this: ServerResponse): void {
    onUsed(this.req.socket);
  }
  server.timeout = 0;
  server.keepAliveTimeout = 0;
  server.on("connection", (socket) => socket.once("close", () => used.delete(socket)));
  // The timeout for headers covers a connection until its first request.
  server.on("request", ({ socket }) => onUsed(socket));
}
