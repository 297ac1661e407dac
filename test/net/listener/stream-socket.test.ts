/** An HTTP/2 stream as the connection of an HTTP/1 server. */
import { once } from "node:events";
import { createServer } from "node:http";
import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, test, vi } from "vitest";
import { nodeClock } from "../../../src/lib/clock.nodejs.ts";
import { Scheduler } from "../../../src/lib/scheduler.ts";
import { socketForStream } from "../../../src/net/listener/stream-socket.ts";
import { eventually } from "../../support/until.ts";

test.for([null, 1_000])(
  "tiny frames of a paused upload are coalesced (content length: %s)",
  async (length) => {
    const fields = length === null ? [] : [{ name: "content-length", value: String(length) }];
    const head = { method: "PUT", path: "/", authority: "a", contentLength: length, fields };
    const stream = { head, isRequestComplete: false, openWindow() {}, reset() {} };
    const socket = socketForStream(stream, {}, new Scheduler(nodeClock));
    const server = createServer();
    server.emit("connection", socket);
    const [request] = await once(server, "request");
    const push = vi.spyOn(request, "push");
    const queued = vi.spyOn(socket, "push");
    const body = "0123456789".repeat(100);
    for (const digit of body) {
      stream.handler.onData(Buffer.from(digit));
      await nextTurn();
    }
    expect(push.mock.calls.length + queued.mock.calls.length).toBeLessThan(10);
    let read = "";
    request.on("data", (chunk) => (read += chunk));
    const ended = once(request, "end");
    await eventually(() => expect(read).toBe(body));
    stream.handler.onEnd();
    await ended;
    socket.destroy();
  },
);
