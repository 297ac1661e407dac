/** Cross-origin requests and requests for unknown hosts can neither read nor write. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Lab, LabNode } from "../service/lab.ts";
import { CLOSE, head as requestHead } from "./rfc/wire.ts";
import { errorIn, failureIn, parseRaw, type RequestOptions, type Reply, Site } from "./site.ts";

const HOST = "127.0.0.1:4001";
const EVIL = "http://evil.example";
const APP = "https://app.example";
const APP_PAGE = { host: HOST, origin: APP };

let site: Site;
let lab: Lab;
let node: LabNode;

/** Starts a node with the access rules of a loopback listener: one host name, no origins. */
beforeAll(async () => {
  const access = { hosts: ["n1.test"], allowPrivateHosts: false };
  ({ site, lab, node } = await Site.singleNode({ access }));
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

/** Runs a second server for the same node, with other access rules. */
async function withAccess(
  access: NonNullable<ConstructorParameters<typeof Site>[2]>,
  run: (other: Site) => Promise<void>,
): Promise<void> {
  const other = new Site("n1", {}, access);
  other.gate.serve(node.service);
  await run(other);
  await other.close();
}

/** Access rules apply to every request, whether or not it matches a route. */
const REQUESTS: readonly (RequestOptions & { readonly url: string })[] = [
  { url: "/keys/k/" },
  { url: "/keys/k/", method: "PUT", body: { value: "evil" } },
  { url: "/keys/k/", method: "POST", body: '{"value":"evil"}' },
  { url: "/v1/kv/k/increment", method: "POST", body: "{}" },
  { url: "/v1/cluster/leader", method: "POST" },
  { url: "/v1/cluster/members/n1/demote", method: "POST" },
  { url: "/v1/watch?prefix=" },
  { url: "/v1/admin/backup" },
  { url: "/v1/status", method: "HEAD" },
  { url: "/version" },
  { url: "/docs" },
  { url: "/" },
  { url: "/nowhere", method: "OPTIONS" },
  { url: "/nowhere" },
  { url: "/livez", method: "DELETE" },
  { url: "/keys/%zz/" },
];

/** Asserts a rejection. A response to HEAD has no body, so only its status is checked. */
function expectRefused(
  { method }: RequestOptions,
  reply: Reply,
  refusal: { status: number; code: string },
) {
  if (method === "HEAD") expect(reply.status).toBe(refusal.status);
  else expect(failureIn(reply)).toEqual({ ...refusal, outcome: "not_applied" });
}

describe.each(REQUESTS.map((one) => ({ method: "GET" as const, ...one })))(
  "$method $url",
  ({ url, ...options }) => {
    test("is rejected from another origin", async () => {
      const { revision } = node.store;
      const reply = await site.send(url, { ...options, headers: { host: HOST, origin: EVIL } });
      expectRefused(options, reply, { status: 403, code: "ORIGIN_NOT_ALLOWED" });
      expect(reply.headers).not.toHaveProperty("access-control-allow-origin");
      expect(node.store.revision).toBe(revision);
    });

    test("is rejected for a DNS-rebound host, without revealing cluster details", async () => {
      const { revision } = node.store;
      // After DNS rebinding, the browser treats the request as same-origin.
      const headers = { host: "evil.example:4001", origin: "http://evil.example:4001" };
      const reply = await site.send(url, { ...options, headers });
      expectRefused(options, reply, { status: 421, code: "HOST_NOT_ALLOWED" });
      expect(reply.headers).not.toHaveProperty("quorate-leader");
      expect(reply.headers).not.toHaveProperty("quorate-term");
      expect(reply.text).not.toContain("n1");
      expect(node.store.revision).toBe(revision);
    });
  },
);

test("rejections include the request id and the flag that would allow the request", async () => {
  const named = { "request-id": "mine", host: HOST };
  const origin = errorIn(await site.send("/livez", { headers: { ...named, origin: EVIL } }));
  expect(origin).toMatchObject({ outcome: "not_applied", retryable: false, request_id: "mine" });
  expect(origin.error).toBe(
    "requests from the origin http://evil.example are not allowed: to allow them, " +
      "start this node with " +
      "--allow-origin and that origin",
  );
  const host = errorIn(await site.send("/version", { headers: { host: "Evil.example:80" } }));
  expect(host.error).toBe(
    'the host name "Evil.example" is not allowed: to allow it, start this node with ' +
      "--allow-host " +
      "Evil.example",
  );
});

describe("requests without an Origin are checked by their Sec-Fetch headers", () => {
  const image = { "sec-fetch-mode": "no-cors", "sec-fetch-dest": "image" };
  const link = { "sec-fetch-mode": "navigate", "sec-fetch-dest": "document" };
  const frame = { "sec-fetch-mode": "navigate", "sec-fetch-dest": "iframe" };

  test.each<[string, Readonly<Record<string, string>>, number]>([
    ["a cross-site image", { ...image, "sec-fetch-site": "cross-site" }, 403],
    ["a same-site image", { ...image, "sec-fetch-site": "same-site" }, 403],
    ["a cross-site iframe", { ...frame, "sec-fetch-site": "cross-site" }, 403],
    ["a link that was followed", { ...link, "sec-fetch-site": "cross-site" }, 200],
    ["a URL that was typed", { ...link, "sec-fetch-site": "none" }, 200],
    ["a same-origin image", { ...image, "sec-fetch-site": "same-origin" }, 200],
  ])("%s", async (_name, headers, status) => {
    expect((await site.send("/docs", { headers: { host: HOST, ...headers } })).status).toBe(status);
  });

  test("a cross-site form submission is not treated as a followed link", async () => {
    const headers = { host: HOST, ...link, "sec-fetch-site": "cross-site", origin: "null" };
    const reply = await site.send("/v1/cluster/leader", { method: "POST", headers });
    expect(failureIn(reply)).toMatchObject({ status: 403, code: "ORIGIN_NOT_ALLOWED" });
  });
});

test.each([
  ["by Sec-Fetch-Site", { host: "127.0.0.1:1", origin: APP, "sec-fetch-site": "same-origin" }],
  ["by Origin and Host", { host: "localhost:4002", origin: "http://localhost:4002" }],
  ["behind a proxy with TLS", { host: "n1.test", origin: "https://n1.test" }],
])("a same-origin page may write: %s", async (_name, headers) => {
  const reply = await site.send("/keys/own/", { method: "PUT", headers, body: { value: "v" } });
  expect(reply.status).toBe(200);
  expect(reply.headers).not.toHaveProperty("access-control-allow-origin");
});

describe("allowed host names", () => {
  const always = ["localhost", "LOCALHOST:4001", "localhost.:4001", "127.0.0.1", "[::1]:4001"];
  const own = ["n1.test", "N1.test:80"];
  const addresses = ["10.1.2.3:4001", "[fd00::1]:4001"];
  const services = ["n2:4001", "db_1", "q.default.svc:4001", "q.default.svc.cluster.local."];
  const foreign = ["evil.example", "localhost.evil.example", "10.1.2.3.evil.example", "1.2.3.4.5"];

  test.each([
    ["on loopback", false, [...always, ...own], [...addresses, ...services, ...foreign]],
    ["on a non-loopback address", true, [...always, ...own, ...addresses, ...services], foreign],
  ] as const)("%s", async (_name, allowPrivateHosts, known, unknown) => {
    await withAccess({ hosts: ["n1.test"], allowPrivateHosts }, async (other) => {
      const statusFor = async (host: string) => {
        return (await other.send("/version", { headers: { host } })).status;
      };
      for (const host of known) expect(await statusFor(host), host).toBe(200);
      for (const host of unknown) expect(await statusFor(host), host).toBe(421);
    });
  });

  test.each([
    ["over HTTP/1.0 without a Host header", "HTTP/1.0\r\n\r\n"],
    ["with an empty Host header", "HTTP/1.1\r\nhost:\r\nconnection: close\r\n\r\n"],
  ])("a health check %s is accepted", async (_name, rest) => {
    const connection = await site.connect();
    connection.send(`GET /readyz ${rest}`);
    expect(parseRaw(await connection.untilClosed()).status).toBe(200);
  });
});

describe.each(["1.0", "1.1"])("only the access rules refuse a host in HTTP/%s", (version) => {
  async function ask(at: Site, target: string, ...fields: string[]) {
    const connection = await at.connect();
    connection.send(requestHead(`GET ${target} HTTP/${version}`, CLOSE, ...fields));
    return parseRaw(await connection.untilClosed());
  }
  const ports = [":", ":80:80", ":443:80:80", ":None", ":-1", ":80.0", ":$port"];

  test.each(ports)("a name is checked without its port %s", async (port) => {
    for (const name of ["n1.test", "127.0.0.1", "[::1]"]) {
      expect((await ask(site, "/version", `host: ${name}${port}`)).status).toBe(200);
    }
  });

  test.each([
    ...ports.map((port) => `evil.example${port}`),
    ...' ,;@/\\#?{<"ü'.split("").map((sign) => `localhost${sign}.evil.example`),
    "localhost:80,evil.example:80",
    "evil.example:n1.local",
    "http://evil.example",
  ])("%s gets only probes, unless all hosts are allowed", async (host) => {
    await withAccess({ hosts: [], allowPrivateHosts: true }, async (other) => {
      const { body } = await ask(other, "/version", `host: ${host}`);
      expect(JSON.parse(body).code).toBe("HOST_NOT_ALLOWED");
      expect((await ask(other, "/readyz", `host: ${host}`)).status).toBe(200);
    });
    await withAccess({ hosts: ["*"] }, async (other) => {
      expect((await ask(other, "/version", `host: ${host}`)).status).toBe(200);
    });
  });

  test.each([
    ["n1.test", "evil.example", [], true],
    ["n1.test", "localhost", ["origin: http://n1.test"], true],
    ["n1.test", "evil.example", [`origin: ${EVIL}`], false],
    ["other.example", "evil.example", [], false],
    ["", "evil.example", [], false],
  ])("with %j and %j in the URL and Host, and %j, served: %s", async (a, b, fields, isServed) => {
    const first = await ask(site, `http://${a}/version`, `host: ${b}`, ...fields);
    const second = await ask(site, `http://${b}/version`, `host: ${a}`, ...fields);
    expect([first.status === 200, second.status === 200]).toEqual([isServed, isServed]);
  });
});

describe("an allowed origin", () => {
  const CORS = {
    "access-control-allow-origin": APP,
    "access-control-expose-headers": "*",
    vary: "Origin",
  };

  test("gets CORS headers on reads, writes, errors and event streams", async () => {
    await withAccess({ origins: [APP] }, async (other) => {
      const put = { method: "PUT", body: { value: "v" }, headers: APP_PAGE } as const;
      const answers = [
        await other.send("/keys/app/", put),
        await other.send("/keys/app/", { headers: APP_PAGE }),
        await other.send("/keys/app/?version=x", put),
        await other.send("/keys/%zz/", { headers: APP_PAGE }),
        await other.send("/nowhere", { headers: APP_PAGE }),
      ];
      expect(answers.map(({ status }) => status)).toEqual([200, 200, 400, 400, 404]);
      for (const { headers } of answers) expect(headers).toMatchObject(CORS);
      const connection = await other.connect();
      connection.send(`GET /v1/watch?prefix= HTTP/1.1\r\nhost: ${HOST}\r\norigin: ${APP}\r\n\r\n`);
      const { head } = parseRaw(await connection.until(/event: progress/));
      expect(head.toLowerCase()).toContain(`access-control-allow-origin: ${APP}\r\n`);
      connection.destroy();
      const evil = await other.send("/keys/app/", { headers: { host: HOST, origin: EVIL } });
      expect(evil.status).toBe(403);
    });
  });

  const preflight = (method: string) => ({
    method: "OPTIONS" as const,
    headers: { ...APP_PAGE, "access-control-request-method": method },
  });

  test("passes the preflight check", async () => {
    await withAccess({ origins: [APP] }, async (other) => {
      const reply = await other.send("/keys/app/", preflight("PUT"));
      expect(reply.status).toBe(204);
      expect(reply.headers).toMatchObject({
        ...CORS,
        "access-control-allow-methods": expect.stringMatching(/\bPUT\b.*\bDELETE\b/),
        "access-control-allow-headers": expect.stringMatching(/^\*, /),
        "access-control-max-age": "7200",
      });
    });
  });

  test("the wildcard * allows any origin to read, but not to write", async () => {
    await withAccess({ origins: ["*"] }, async (other) => {
      const read = await other.send("/keys/app/", { headers: APP_PAGE });
      expect(read.headers).toMatchObject({ ...CORS, "access-control-allow-origin": "*" });
      expect((await other.send("/keys/app/", preflight("GET"))).status).toBe(204);
      expect((await other.send("/keys/app/", preflight("PUT"))).status).toBe(403);
      for (const method of ["PUT", "POST", "DELETE", "PATCH"] as const) {
        const reply = await other.send("/keys/app/", { method, headers: APP_PAGE });
        expect(failureIn(reply)).toMatchObject({ status: 403, outcome: "not_applied" });
      }
    });
  });
});

test("cross-origin WebSocket upgrades and CONNECT tunnels are rejected", async () => {
  const socket = await site.connect();
  const upgrade = `connection: upgrade\r\nupgrade: websocket\r\norigin: ${EVIL}\r\n`;
  socket.send(`GET /v1/watch?prefix= HTTP/1.1\r\nhost: ${HOST}\r\n${upgrade}\r\n`);
  expect(parseRaw(await socket.until(/details/)).status).toBe(403);
  socket.destroy();
  const tunnel = await site.connect();
  tunnel.send(`CONNECT ${HOST} HTTP/1.1\r\nhost: ${HOST}\r\norigin: ${EVIL}\r\n\r\n`);
  expect(await tunnel.untilClosed()).toBe("");
});

test("parser errors reveal nothing about the cluster", async () => {
  const connection = await site.connect();
  connection.send(`GET /livez HTTP/1.1\r\nhost: evil.example\r\nx: ${"y".repeat(20_000)}\r\n\r\n`);
  const { status, head, body } = parseRaw(await connection.untilClosed());
  expect(status).toBe(431);
  expect(head).not.toMatch(/quorate-(leader|term)/i);
  expect(JSON.parse(body)).toMatchObject({ leader: null, term: 0 });
});

describe("the start page", () => {
  test("redirects browsers to the console, and lists the routes for other clients", async () => {
    const browser = { accept: "text/html,application/xhtml+xml,*/*;q=0.8" };
    expect(await site.send("/", { headers: browser })).toMatchObject({
      status: 302,
      headers: { location: "ui" },
    });
    const { status, headers, text } = await site.send("/", { headers: { accept: "*/*" } });
    expect({ status, type: headers["content-type"] }).toEqual({
      status: 200,
      type: "text/plain; charset=utf-8",
    });
    expect(text).toContain("/docs");
    expect(text.split("\n").length).toBeLessThan(12);
  });

  test.each(["/docs", "/ui"])("%s accepts a trailing slash", async (path) => {
    expect((await site.send(`${path}/`)).text).toBe((await site.send(path)).text);
  });
});
