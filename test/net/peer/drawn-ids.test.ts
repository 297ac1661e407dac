/** Clusters with the same founding id, which only their drawn ids tell apart. */
import { afterEach, expect, test, vi } from "vitest";
import { until } from "../../support/until.ts";
import { appendOf, n1, n2 } from "./arbitrary.ts";
import { identityOf, Lab, LONG_TIMEOUT_MS } from "./peers.ts";

const lab = new Lab();
afterEach(() => lab.close());

async function connect(senderId, receiverId) {
  const admit = vi.fn(() => "yes");
  const server = await lab.server({ self: { drawnId: receiverId }, admission: { admit } });
  const self = { ...identityOf(n1), drawnId: senderId };
  const sender = lab.transport({ self });
  sender.transport.setPeers(new Map([[n2, server.url]]));
  return { ...sender, self, server, admit };
}

test("a node of another cluster is refused before its incarnation is judged", async () => {
  const { transport, onRefused, server, admit } = await connect("aaaa", "bbbb");
  await expect(transport.calls.hello(n2, null, LONG_TIMEOUT_MS)).rejects.toMatchObject({
    refusal: "CLUSTER_MISMATCH",
  });
  expect(onRefused.mock.calls[0][2]).toMatch(/another cluster than aaaa, namely bbbb$/);
  expect(server.mistaken).toEqual(["aaaa"]);
  expect(admit).not.toHaveBeenCalled();
});

test.each([
  ["aaaa", "aaaa"],
  [null, "aaaa"],
  ["aaaa", null],
  [null, null],
])("a stream from %s to %s stays open when both have the same id", async (from, to) => {
  const { transport, self, server, onUnreachable } = await connect(from, to);
  transport.send(n2, [appendOf(1, [])]);
  await until("the first message arrives", () => server.received.length === 1);
  self.drawnId = "aaaa";
  server.self.drawnId = "aaaa";
  transport.send(n2, [appendOf(2, [])]);
  expect(transport.stats().get(n2).isConnected).toBe(true);
  await until("the second message arrives", () => server.received.length === 2);
  expect(onUnreachable).not.toHaveBeenCalled();
});

test.each(["sender", "receiver"])("a stream ends when its %s learns another id", async (late) => {
  const ids = late === "sender" ? [null, "bbbb"] : ["aaaa", null];
  const { transport, self, server, onRefused } = await connect(...ids);
  transport.send(n2, [appendOf(1, [])]);
  await until("the first message arrives", () => server.received.length === 1);
  self.drawnId = "aaaa";
  server.self.drawnId = "bbbb";
  await until("the sender is refused", () => {
    transport.send(n2, [appendOf(2, [])]);
    return onRefused.mock.calls.length > 0;
  });
  expect(onRefused.mock.calls[0][1]).toBe("CLUSTER_MISMATCH");
  expect(server.received).toHaveLength(1);
});
