/** The gateway-copy fallback of `quorate import etcd`, between two fake gateways. */
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import { json } from "node:stream/consumers";
import { expect, onTestFinished, test, vi } from "vitest";
import { copyViaGateway } from "../../src/cli/etcd-import/gateway-copy.ts";
import { parseEndpoint } from "../../src/client/transport/endpoint.ts";

/** Starts a fake gateway that serves these sorted keys, and ignores writes. */
async function gateway(keys: readonly string[], watch = (_response: ServerResponse) => {}) {
  const respond = async (request, response: ServerResponse) => {
    const { key = "", limit } = await json(request);
    if (request.url === "/v3/watch") return watch(response);
    const first = atob(key);
    const found = keys.filter((each) => each >= first);
    const kvs = found.slice(0, limit).map((each) => ({ key: btoa(each), mod_revision: "1" }));
    response.end(JSON.stringify({ header: { revision: "1" }, kvs, more: found.length > limit }));
  };
  const server = createServer((...exchange) => void respond(...exchange)).listen(0, "127.0.0.1");
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

function copy(
  from: string,
  to: string,
  { follows = false, warn = vi.fn(), stop = new AbortController() } = {},
) {
  const session = { access: { endpoints: [to], timeoutMs: 5_000 }, output: { print() {} }, warn };
  return copyViaGateway(
    session,
    { endpoints: [parseEndpoint(from)], prefix: "", follows },
    stop.signal,
  );
}

test.for(["a", "z"])("detects 10,001 extra target keys with the prefix %s", async (letter) => {
  const extra = Array.from({ length: 10_001 }, (_, at) => `${letter}${at}`);
  const [from, to] = [await gateway(["m"]), await gateway([...extra, "m"].toSorted())];
  await expect(copy(from, to)).rejects.toThrow(`10001 keys differ, such as "${letter}0"`);
});

test("fails if the source rejects the watch", async () => {
  const from = await gateway([], (response) => void response.writeHead(403).end("no\x1b[2J"));
  await expect(copy(from, from, { follows: true })).rejects.toThrow("returned 403: no?[2J");
});

test("names the reason of a cancelled watch", async () => {
  const result = { canceled: true, cancel_reason: "permission denied" };
  const from = await gateway(
    [],
    (response) => void response.end(`${JSON.stringify({ result })}\n`),
  );
  await expect(copy(from, from, { follows: true })).rejects.toThrow("permission denied");
});

test("warns once about an outage, and once about the recovery", async () => {
  const responses = [
    (response) => response.writeHead(502).end("bad gateway"),
    (response) => response.end('{"error":{"code":14}}\n'),
    (response) => response.write('{"result":{"created":true}}\n'),
  ];
  const from = await gateway([], (response) => responses.shift()?.(response));
  const stop = new AbortController();
  const warn = vi.fn((text: string) => text.includes("again") && stop.abort());
  await copy(from, from, { follows: true, warn, stop });
  expect(warn.mock.calls.flat().slice(1)).toEqual([
    `cannot follow etcd, and will retry: ${from}/v3/watch returned 502: bad gateway`,
    "following etcd again",
  ]);
});

test("a watch that etcd cancels without closing it releases its connection", async () => {
  const closed = Promise.withResolvers<void>();
  const from = await gateway([], (response) => {
    response.on("close", closed.resolve).write('{"result":{"canceled":true}}\n');
  });
  await expect(copy(from, await gateway([]), { follows: true })).rejects.toThrow("watch");
  await closed.promise;
});
