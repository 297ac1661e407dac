/** Which servers receive the client's credentials and custom headers. */
import { createServer, type IncomingHttpHeaders, type RequestListener } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { beforeAll, expect, onTestFinished, test } from "vitest";
import { Certificates, type Identity } from "../support/certificates.ts";
import { temporaryDirectory } from "../support/cluster.ts";
import { clientOf } from "./fixtures.ts";

let identity: Identity;
beforeAll(async () => {
  const certificates = await Certificates.make(join(temporaryDirectory(), "certs"), ["n1"]);
  identity = certificates.identity("n1");
});

/** Starts a fake follower that reports `leaderUrl` as the leader's client URL. */
async function follower(scheme: "http" | "https", leaderUrl: string | null) {
  const requests: IncomingHttpHeaders[] = [];
  const members = [{ name: "n1", matched: null, client_url: leaderUrl }];
  const respond: RequestListener = ({ headers }, response) => {
    requests.push(headers);
    response.setHeader("quorate-node", "n2").end(JSON.stringify({ leader: "n1", members }));
  };
  const server = scheme === "http" ? createServer(respond) : createTlsServer(identity, respond);
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => void server.close());
  return { requests, url: `${scheme}://localhost:${(server.address() as AddressInfo).port}` };
}

test.each([
  { from: "https", to: "https", getsCredentials: true },
  { from: "https", to: "http", getsCredentials: false },
  { from: "http", to: "https", getsCredentials: false },
  { from: "http", to: "http", getsCredentials: false },
] as const)(
  "a $from node reports a $to leader, which gets the credentials: $getsCredentials",
  async ({ from, to, getsCredentials }) => {
    const leader = await follower(to, null);
    const named = await follower(from, leader.url);
    const headers = { "X-Proxy": "secret" };
    const options = { ca: identity.ca, token: "t", headers };
    await clientOf({ ...options, endpoints: [named.url] }).cluster.status();
    expect(named.requests).toMatchObject([{ authorization: "Bearer t", "x-proxy": "secret" }]);
    expect(leader.requests.map(({ authorization }) => authorization)).toEqual([
      getsCredentials ? "Bearer t" : undefined,
    ]);
    expect(leader.requests[0]).not.toHaveProperty("x-proxy");

    // A configured endpoint always gets the credentials and custom headers.
    await clientOf({ ...options, endpoints: [named.url, leader.url] }).cluster.status();
    expect(leader.requests[1]).toMatchObject({ authorization: "Bearer t", "x-proxy": "secret" });
  },
);

test("the constructor rejects an invalid header name", () => {
  const endpoints = ["http://localhost:1"];
  expect(() => clientOf({ endpoints, headers: { "a b": "c" } })).toThrow(TypeError);
});

test("the constructor rejects a file path in place of PEM content", () => {
  const endpoints = ["https://localhost:1"];
  expect(() => clientOf({ endpoints, ca: "certs/ca.crt" })).toThrow(/^ca is not PEM: pass/);
});
