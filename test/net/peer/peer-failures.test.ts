/** An unexpected exception in a peer call fails only that call, with an unknown outcome. */
import { afterEach, describe, expect, test, vi } from "vitest";
import { ALL_CALLS } from "../../../src/net/peer/wire/peer-calls.ts";
import { testLayer } from "../request/layer.ts";
import { heartbeatOf, n2 } from "./arbitrary.ts";
import { CALL_EXAMPLES } from "./call-examples.ts";
import { until } from "../../support/until.ts";
import { Lab } from "./peers.ts";

const lab = new Lab();
afterEach(() => lab.close());

const bug = new TypeError("a bug");
const throwing = () => {
  throw bug;
};

async function connected(plan: Parameters<Lab["server"]>[0]) {
  const onError = vi.fn();
  const requests = testLayer({ onError });
  const server = await lab.server({ ...plan, requests });
  const { transport, onUnreachable } = lab.transport();
  transport.setPeers(new Map([[n2, server.url]]));
  return { server, transport, requests, onError, onUnreachable };
}

describe.each(ALL_CALLS)("the %s call", (name, { path, frame }) => {
  const ways = [name !== "messages" && "POST", frame !== undefined && "stream"].filter(Boolean);

  test.each(ways)("fails alone if its handler throws (sent by %s)", async (way) => {
    const handler = vi.fn();
    const { server, transport, requests, onError } = await connected({
      handlers: { [name]: handler },
    });
    if (way === "stream") {
      transport.send(n2, [heartbeatOf(1, 1)]);
      await until("a stream is open", () => server.received.length + handler.mock.calls.length > 0);
    }
    const { request, reply } = CALL_EXAMPLES[name];
    const call = () => transport.calls[name](n2, request[0], 10_000).catch((error) => error);
    for (const broken of [throwing, async () => throwing()]) {
      handler.mockImplementationOnce(broken);
      const result = await call();
      // Messages on a stream have no reply.
      if (name !== "messages") expect(result).toMatchObject({ sent: true });
      expect(onError.mock.calls.splice(0)).toEqual([[bug, expect.stringContaining(path)]]);
    }
    handler.mockReturnValue(reply[0]);
    expect(await call()).toEqual(reply[0]);
    expect([requests.errorCount, requests.open.taken, requests.memory.bytes]).toEqual([2, 0, 0]);
    expect(server.posts).toBe(way === "POST" ? 3 : 0);
  });
});

test("an exception in the admission check fails the request, or closes the stream", async () => {
  const admit = vi.fn(() => "yes").mockImplementationOnce(throwing);
  const { server, transport, onError, onUnreachable } = await connected({ admission: { admit } });
  await expect(transport.calls.readIndex(n2, { mayLease: false }, 10_000)).rejects.toThrow("500");
  transport.send(n2, [heartbeatOf(1, 1)]);
  await until("a stream is open", () => server.received.length === 1);
  admit.mockImplementationOnce(throwing);
  transport.send(n2, [heartbeatOf(2, 2)]);
  await until("the stream is closed", () => onUnreachable.mock.calls.length > 0);
  expect(await transport.calls.readIndex(n2, { mayLease: false }, 10_000)).toMatchObject({
    type: "confirmed",
  });
  expect(onError.mock.calls.map(([error]) => error)).toEqual([bug, bug]);
});
