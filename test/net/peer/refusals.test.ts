/** Rejections between peers, each logged once with a clear message. */
import { Client } from "undici";
import { afterEach, describe, expect, test, vi } from "vitest";
import { isRefusalCode, REFUSALS } from "../../../src/net/peer/wire/identity.ts";
import { PEER_CALLS } from "../../../src/net/peer/wire/peer-calls.ts";
import { appendOf, n1, n2 } from "./arbitrary.ts";
import { until } from "../../support/until.ts";
import { identityOf, Lab, LONG_TIMEOUT_MS, type RunningServer } from "./peers.ts";

const lab = new Lab();
afterEach(() => lab.close());

const good = {
  "content-type": "application/msgpack",
  "quorate-protocol": "1",
  "quorate-release": "1.0.0",
  "quorate-cluster": "c1",
  "quorate-from": "n1",
  "quorate-to": "n2",
  "quorate-incarnation": "n1-first",
  "quorate-since": "0",
  "quorate-start": "0",
  "quorate-life": "0",
  "quorate-peer-url": "http://127.0.0.1:1",
};

async function postWith(server: RunningServer, headers: Record<string, string | undefined>) {
  const client = new Client(server.url);
  const body = PEER_CALLS.forward.request.encode([Uint8Array.of(7)]);
  const given = Object.entries({ ...good, ...headers }).filter(([, value]) => value !== undefined);
  const reply = await client.request({
    method: "POST",
    path: PEER_CALLS.forward.path,
    headers: given.flat() as string[],
    body,
  });
  const text = await reply.body.text();
  await client.destroy();
  const answer =
    reply.statusCode === 200 ? {} : (JSON.parse(text) as { code: string; error: string });
  return { status: reply.statusCode, ...answer };
}

describe("the peer server, before it reads the body,", () => {
  test("accepts valid headers", async () => {
    const server = await lab.server();
    expect(await postWith(server, {})).toEqual({ status: 200 });
    expect(server.forwarded).toHaveLength(1);
  });

  test.each<[string, Record<string, string | undefined>, number, string]>([
    ["a browser's headers", { origin: "http://127.0.0.1:5001" }, 403, "WEB_PAGE"],
    ["another protocol version", { "quorate-protocol": "2" }, 400, "PROTOCOL_MISMATCH"],
    ["no protocol version", { "quorate-protocol": undefined }, 400, "PROTOCOL_MISMATCH"],
    ["another cluster's id", { "quorate-cluster": "c2" }, 412, "CLUSTER_MISMATCH"],
    ["no cluster id", { "quorate-cluster": undefined }, 412, "CLUSTER_MISMATCH"],
    ["another receiver's name", { "quorate-to": "n3" }, 412, "NOT_ME"],
    ["no receiver name", { "quorate-to": undefined }, 412, "NOT_ME"],
    ["no sender name", { "quorate-from": undefined }, 400, "BAD_HEADERS"],
    ["an invalid sender name", { "quorate-from": "a b" }, 400, "BAD_HEADERS"],
    ["an invalid since header", { "quorate-since": "soon" }, 400, "BAD_HEADERS"],
    ["no incarnation", { "quorate-incarnation": undefined }, 400, "BAD_HEADERS"],
    ["a sender with the server's name", { "quorate-from": "n2" }, 409, "DUPLICATE_NAME"],
    ["an unknown sender", { "quorate-from": "n9" }, 403, "UNKNOWN_MEMBER"],
    ["another incarnation", { "quorate-incarnation": "n1-second" }, 410, "WRONG_INCARNATION"],
    ["a removed member", { "quorate-incarnation": "n1-gone" }, 410, "REMOVED"],
    ["a rolled-back data directory", { "quorate-incarnation": "n1-copy" }, 410, "OLDER_COPY"],
    [
      "a copy of a running node's identity",
      { "quorate-incarnation": "n1-beside" },
      409,
      "NAME_IN_USE",
    ],
    ["an invalid start count", { "quorate-start": "x" }, 400, "BAD_HEADERS"],
    ["another receiver epoch", { "quorate-to-life": "9" }, 412, "NOT_ME"],
    ["an invalid sender epoch", { "quorate-life": "x" }, 400, "BAD_HEADERS"],
    ["an invalid peer URL", { "quorate-peer-url": "nowhere" }, 400, "BAD_HEADERS"],
    ["a new incarnation", { "quorate-incarnation": "n1-new" }, 503, "INCARNATION_PENDING"],
  ])("refuses a request with %s", async (_what, headers, status, code) => {
    const server = await lab.server({
      admission: {
        admit: ({ from, incarnation }) => {
          if (from !== n1) return "non-member";
          if (incarnation === "n1-gone") return "removed";
          if (incarnation === "n1-copy") return "older";
          if (incarnation === "n1-beside") return "in use";
          if (incarnation === "n1-new") return "later";
          return incarnation === "n1-first" ? "yes" : "no";
        },
      },
    });
    expect(await postWith(server, headers)).toMatchObject({ status, code });
    expect(isRefusalCode(code) && REFUSALS[code]).toBe(status);
    expect(server.forwarded).toEqual([]);
  });

  test("reports a node of another cluster only if it addresses this node by name", async () => {
    const server = await lab.server();
    await postWith(server, { "quorate-cluster": "of-others", "quorate-to": "n3" });
    await postWith(server, { "quorate-incarnation": "" });
    await postWith(server, { "quorate-cluster": "no\tname" });
    expect(server.mistaken).toEqual([]);
    await postWith(server, { "quorate-cluster": "of-others" });
    expect(server.mistaken).toEqual(["of-others"]);
  });

  test("sanitizes and truncates header values in its errors", async () => {
    const server = await lab.server();
    const { error } = (await postWith(server, { "quorate-cluster": `\t${"x".repeat(500)}é` })) as {
      error?: string;
    };
    expect(error).toMatch(/^[\x20-\x7e]{10,400}$/);
  });
});

describe("the transport", () => {
  test("reports a rejection once per reason, and again after a success", async () => {
    const admit = vi.fn<() => "yes" | "no" | "later">(() => "no");
    const server = await lab.server({ admission: { admit } });
    const { transport, onRefused, onUnreachable } = lab.transport();
    transport.setPeers(new Map([[n2, server.url]]));
    const sendUntil = async (condition: () => boolean, what: string) => {
      const timer = setInterval(() => transport.send(n2, [appendOf(1, [])]), 1);
      await until(what, condition).finally(() => clearInterval(timer));
    };
    const codes = () => onRefused.mock.calls.map(([, code]) => code);

    await sendUntil(() => onUnreachable.mock.calls.length >= 4, "several requests are refused");
    expect(codes()).toEqual(["WRONG_INCARNATION"]);
    const line = `n2 at ${server.url} knows n1 with another data directory`;
    expect(onRefused.mock.calls[0]).toEqual([n2, "WRONG_INCARNATION", line]);

    admit.mockReturnValue("later");
    await sendUntil(() => codes().length === 2, "the refusal reason changes");
    admit.mockReturnValue("yes");
    await sendUntil(() => server.received.length > 0, "the node is admitted");
    admit.mockReturnValue("later");
    await sendUntil(() => codes().length === 3, "the same refusal is reported again");
    expect(codes()).toEqual(["WRONG_INCARNATION", "INCARNATION_PENDING", "INCARNATION_PENDING"]);
  });

  test("resends messages while the peer is still saving this node's start counter", async () => {
    const admit = vi.fn<() => "yes" | "later">(() => "yes");
    admit.mockReturnValueOnce("later").mockReturnValueOnce("later");
    const server = await lab.server({ admission: { admit } });
    const { transport, onUnreachable } = lab.transport();
    transport.setPeers(new Map([[n2, server.url]]));
    transport.send(n2, [appendOf(1, [])]);
    transport.send(n2, [appendOf(2, [])]);
    await until("both messages are received", () => server.received.length === 2);
    expect(server.received).toMatchObject([{ prevIndex: 1 }, { prevIndex: 2 }]);
    expect(onUnreachable).not.toHaveBeenCalled();
  });

  test("gets NAME_IN_USE from a hello call, unless the node is recovering", async () => {
    const server = await lab.server({ admission: { admit: () => "in use" } });
    const recovering = { ...identityOf(n1), since: null };
    const [certain, doubtful] = [lab.transport(), lab.transport({ self: recovering })];
    for (const { transport } of [certain, doubtful]) {
      transport.setPeers(new Map([[n2, server.url]]));
    }
    await expect(certain.transport.calls.hello(n2, null, LONG_TIMEOUT_MS)).rejects.toThrow(
      "newer data",
    );
    expect(certain.onRefused.mock.calls.map(([, code]) => code)).toEqual(["NAME_IN_USE"]);
    await doubtful.transport.calls.hello(n2, null, LONG_TIMEOUT_MS);
  });

  test("does not report a rejection again just because a hello call succeeded", async () => {
    const server = await lab.server({ admission: { admit: () => "non-member" } });
    const { transport, onRefused } = lab.transport();
    transport.setPeers(new Map([[n2, server.url]]));
    for (let i = 0; i < 3; i++) {
      await transport.calls.hello(n2, null, LONG_TIMEOUT_MS);
      await expect(
        transport.calls.readIndex(n2, { mayLease: false }, LONG_TIMEOUT_MS),
      ).rejects.toThrow("does not know n1");
    }
    expect(onRefused).toHaveBeenCalledTimes(1);
  });

  test.each([
    ["another cluster", { self: { cluster: "c2" } }, "belongs to another cluster than c1"],
    ["a different node", { self: { id: "n5" as typeof n1 } }, "is n5, not n2"],
  ])("logs a clear message when it reaches %s", async (_what, plan, text) => {
    const server = await lab.server(plan);
    const { transport, onRefused } = lab.transport();
    transport.setPeers(new Map([[n2, server.url]]));
    transport.send(n2, [appendOf(1, [])]);
    await until("refused", () => onRefused.mock.calls.length === 1);
    expect(onRefused.mock.calls[0]?.[2]).toBe(`n2 at ${server.url} ${text}`);
  });

  test("logs a clear message when a peer has the same name", async () => {
    const server = await lab.server();
    const { transport, onRefused } = lab.transport({ self: identityOf(n2) });
    transport.setPeers(new Map([[n2, server.url]]));
    transport.send(n2, [appendOf(1, [])]);
    await until("refused", () => onRefused.mock.calls.length === 1);
    expect(onRefused.mock.calls[0]?.[2]).toBe(`n2 at ${server.url} is also named n2`);
  });

  test("sanitizes and truncates a peer's error text before logging it", async () => {
    const body = JSON.stringify({ code: "NOT_ME", error: `\n\u001b[31mpanic ${"x".repeat(9999)}` });
    const evil = await lab.raw((socket) => {
      const head = `HTTP/1.1 412 X\r\ncontent-length: ${body.length}\r\n\r\n`;
      socket.once("data", () => socket.write(head + body));
    });
    const { transport, onRefused } = lab.transport();
    transport.setPeers(new Map([[n2, evil.url]]));
    transport.send(n2, [appendOf(1, [])]);
    await until("refused", () => onRefused.mock.calls.length === 1);
    expect(onRefused.mock.calls[0]?.[2]).toMatch(/^[\x20-\x7e]{1,500}$/);
  });

  test.each([
    ["an unknown code", '{"code":"__proto__","error":"x"}'],
    ["an inherited code", '{"code":"toString","error":"x"}'],
    ["no text", '{"code":"NOT_ME"}'],
    ["an array body", "[]"],
    ["a null body", "null"],
    ["an HTML body", "<html>"],
  ])("treats a 412 with %s as an ordinary failure", async (_what, body) => {
    const strange = await lab.raw((socket) => {
      const head = `HTTP/1.1 412 X\r\ncontent-length: ${body.length}\r\n\r\n`;
      socket.once("data", () => socket.write(head + body));
    });
    const { transport, onRefused, onUnreachable } = lab.transport();
    transport.setPeers(new Map([[n2, strange.url]]));
    transport.send(n2, [appendOf(1, [])]);
    await until("failed", () => onUnreachable.mock.calls.length === 1);
    expect(onRefused).not.toHaveBeenCalled();
  });
});
