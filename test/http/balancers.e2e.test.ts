/** Real proxies in front of a real node, with the examples in deploy/proxy. */
import { once } from "node:events";
import { createServer } from "node:http";
import { Agent, request } from "undici";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import type { Lab } from "../service/lab.ts";
import { isProxyMissing, startProxy } from "../support/example-proxy.ts";
import { freePorts } from "../support/ports.ts";
import { Site } from "./site.ts";

let site: Site;
let lab: Lab;
/** All three backends are the same node. */
let nodes: string[];

beforeAll(async () => {
  ({ site, lab } = await Site.singleNode());
  const url = `http://127.0.0.1:${await site.listen()}`;
  nodes = [url, url, url];
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

describe.each(["nginx", "haproxy"] as const)("%s", (name) => {
  const missing = isProxyMissing(name);

  test.skipIf(missing)(`proxies the API${missing ? `: ${name} is missing` : ""}`, async () => {
    await using proxy = await startProxy(name, nodes);
    const client = new QuorateClient({ endpoints: [proxy.url], timeoutMs: 10_000 });
    const large = "\u0001".repeat(1024 * 1024);
    const watch = client.watch({ prefix: `${name}/` });
    expect(await watch.next()).toMatchObject({ value: { type: "progress" } });
    for (const key of ["a//b", "a/b", "a%2Fb", "a b/"]) {
      await client.put(`${name}/${key}`, key);
      expect(await watch.next()).toMatchObject({ value: { type: "put", value: key } });
    }
    await watch.return?.();
    expect(await client.count({ prefix: `${name}/` })).toBe(4);
    expect((await client.put("large", large)).modRevision).toBeGreaterThan(0);
    expect((await client.get("large"))?.value).toBe(large);
    expect(await client.cluster.members()).toHaveLength(1);
    await client.close();
  });

  test.skipIf(missing)("routes a path prefix to each node without altering keys", async () => {
    await using proxy = await startProxy(name, nodes);
    const client = new QuorateClient({ endpoints: [`${proxy.url}/n2`] });
    await client.put("n1//q", name);
    expect((await site.sendOverTcp("/keys/n1//q/")).text).toBe(`{"value":"${name}"}`);
    await client.close();
  });
});

test.skipIf(isProxyMissing("nginx"))(
  "nginx does not send every watch to a paused node",
  async () => {
    const paused = createServer(() => {}).listen((await freePorts(1))[0], "127.0.0.1");
    await once(paused, "listening");
    onTestFinished(() => void paused.close());
    const pausedUrl = `http://127.0.0.1:${paused.address().port}`;
    await using proxy = await startProxy("nginx", [nodes[0], nodes[1], pausedUrl]);
    const ending = new AbortController();
    onTestFinished(() => ending.abort());
    /** Opens a watch that stays, or gives up as a client does. */
    const opens = async (): Promise<boolean> => {
      const attempt = new AbortController();
      const timer = setTimeout(() => attempt.abort(), 1_000);
      const signal = AbortSignal.any([attempt.signal, ending.signal]);
      const response = await fetch(`${proxy.url}/v1/watch?key=a`, { signal }).catch(() => null);
      clearTimeout(timer);
      void response?.text().catch(() => null);
      return response?.ok === true;
    };
    // The open watches leave the paused node with the fewest connections.
    let opened = 0;
    for (let attempt = 0; attempt < 30 && opened < 5; attempt++) opened += Number(await opens());
    expect(opened).toBe(5);
  },
);

describe.each(["nginx", "haproxy"] as const)("the example for %s", (name) => {
  /** The examples admit 127.0.0.1, so another loopback address stands for another machine. */
  async function statusFromElsewhere(url: string): Promise<number> {
    const dispatcher = new Agent({ localAddress: "127.0.0.2" });
    const { statusCode } = await request(url, { dispatcher, method: "HEAD" });
    await dispatcher.destroy();
    return statusCode;
  }

  test.skipIf(isProxyMissing(name))("refuses other machines on every route", async () => {
    await using proxy = await startProxy(name, nodes);
    for (const path of ["/keys/a/", "/v1/watch", "/v3/kv/range", "/n1/keys/a/"]) {
      expect(await statusFromElsewhere(proxy.url + path), path).toBe(403);
    }
  });

  test.skipIf(isProxyMissing(name))("admits the addresses in its marked line", async () => {
    await using proxy = await startProxy(name, nodes, undefined, "127.0.0.0/8");
    expect(await statusFromElsewhere(`${proxy.url}/keys/a/`)).toBe(200);
  });
});
