/** Which requests the examples in deploy/proxy send to another node. */
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import { text } from "node:stream/consumers";
import { request } from "undici";
import { describe, expect, onTestFinished, test } from "vitest";
import { ERROR_DEFINITIONS } from "../../src/net/request/errors.ts";
import { Cluster } from "../support/cluster.ts";
import { isProxyMissing, type ProxyName, startProxy } from "../support/example-proxy.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";

const WRITES = [
  "PUT /keys/a/",
  "POST /keys/a/",
  "DELETE /v1/kv/a",
  "PUT /v1/users/a",
  "PATCH /v1/roles/a",
];
const GATEWAY_WRITES = ["POST /v3/kv/put", "POST /v3beta/kv/put", "POST /%763/kv/put"];

/** Returns the status, or 0 if the connection broke. */
async function send(url: string, line: string, body = "{}"): Promise<number> {
  const [method = "", path] = line.split(" ");
  const headers = { "content-type": "application/json" };
  const options = { method, headers, body: method === "GET" ? null : body };
  const response = await request(url + path, options).catch(() => null);
  await response?.body.dump();
  return response?.statusCode ?? 0;
}

/** A proxy for three scripted nodes. Each of `faults` handles one request. Others succeed. */
async function scriptedNodes(name: ProxyName, responseTimeout?: string) {
  const received: string[] = [];
  const faults: ((response: ServerResponse) => void)[] = [];
  const ports = await freePorts(3);
  const servers = ports.map((port) => {
    const server = createServer((incoming, response) => {
      if (incoming.url === "/readyz") return void response.end();
      void text(incoming).then(({ length }) => {
        received.push(`${incoming.method} ${incoming.url} ${length}`);
        (faults.shift() ?? (() => response.end()))(response);
      });
    });
    onTestFinished(() => void server.close());
    return server.listen(port, "127.0.0.1");
  });
  await Promise.all(servers.map((server) => once(server, "listening")));
  const proxy = await startProxy(
    name,
    ports.map((port) => `http://127.0.0.1:${port}`),
    responseTimeout,
  );
  onTestFinished(async () => proxy[Symbol.asyncDispose]());
  return { url: proxy.url, servers, received, faults };
}

const status = (code: number) => (response: ServerResponse) => response.writeHead(code).end();

test("status 503 always means that a write was not applied, which the examples rely on", () => {
  const errors = Object.values(ERROR_DEFINITIONS).filter((error) => error.status === 503);
  expect(new Set(errors.map(({ outcome }) => outcome))).toEqual(new Set(["not_applied"]));
});

for (const name of ["nginx", "haproxy"] as const) {
  describe.skipIf(isProxyMissing(name))(`${name}, if it is installed`, () => {
    test.each([
      [
        "a closed connection",
        (response: ServerResponse) => response.destroy(),
        [...WRITES, ...GATEWAY_WRITES],
      ],
      ["a reset", (response: ServerResponse) => response.socket?.resetAndDestroy(), WRITES],
      ["status 500", status(500), WRITES],
      ["status 504", status(504), WRITES],
      ["status 503 from the etcd gateway", status(503), GATEWAY_WRITES],
    ])("does not resend a write after %s", async (_, fault, lines) => {
      const { url, received, faults } = await scriptedNodes(name);
      for (const line of lines) {
        // Proxies have other rules for connections that they reuse.
        for (const earlier of [0, 6]) {
          for (let count = 0; count < earlier; count++) await send(url, line);
          received.length = 0;
          faults.push(fault);
          expect(await send(url, line)).not.toBe(200);
          expect(received).toEqual([`${line} 2`]);
        }
      }
    });

    test("does not resend a write after a timeout", async () => {
      const { url, received, faults } = await scriptedNodes(name, "1s");
      faults.push(() => {});
      expect(await send(url, "PUT /keys/a/")).toBeGreaterThan(500);
      expect(received).toEqual(["PUT /keys/a/ 2"]);
    });

    test("resends a write that a node has rejected with 503", async () => {
      const { url, received, faults } = await scriptedNodes(name);
      for (const line of WRITES) {
        faults.push(status(503));
        expect(await send(url, line)).toBe(200);
        expect(received.splice(0)).toEqual([`${line} 2`, `${line} 2`]);
      }
    });

    test("sends a write unchanged to the only node that accepts connections", async () => {
      const { url, received, servers } = await scriptedNodes(name);
      await Promise.all(servers.slice(1).map((server) => once(server.close(), "close")));
      for (const line of ["PUT /v1/kv/a//b%2Fc?ttl=1s", "POST /v3/kv/put"]) {
        for (const bytes of [2, 2, 2, 1e6, 1e6, 1e6]) {
          expect(await send(url, line, "x".repeat(bytes))).toBe(200);
          expect(received.splice(0)).toEqual([`${line} ${bytes}`]);
        }
      }
    });

    test("a rolling restart fails no request, and applies each write once", async () => {
      await using cluster = await Cluster.start({ settings: { "election-ms": 2_000 } });
      await using proxy = await startProxy(
        name,
        cluster.members.map(({ url }) => url),
      );
      const failures: string[] = [];
      let rounds = 0;
      const done = new AbortController();
      const work = async (): Promise<void> => {
        for (; !done.signal.aborted; rounds++) {
          for (const method of ["PUT", "POST", "GET"]) {
            const code = await send(proxy.url, `${method} /keys/a/`, '{"value":"v"}');
            if (code !== 200 && code !== 201) failures.push(`${method} ${code}`);
          }
        }
      };
      const workers = Promise.all(Array.from({ length: 8 }, work));
      onTestFinished(() => done.abort());
      await until("the load runs", () => rounds > 50);
      for (const member of cluster.members) {
        await member.stop();
        member.start();
        await cluster.ready();
      }
      done.abort();
      await workers;
      expect(failures).toEqual([]);
      const { headers } = await fetch(`${proxy.url}/keys/a/`);
      expect(Number(headers.get("quorate-version"))).toBe(2 * rounds);
    });
  });
}
