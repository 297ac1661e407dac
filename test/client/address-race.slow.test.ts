/** Every kind of outgoing connection reaches a name of which only one address works. */
import { once } from "node:events";
import { createServer, get } from "node:http";
import { createServer as createHttp2Server } from "node:http2";
import { createServer as createHttpsServer, get as getHttps } from "node:https";
import type { Server } from "node:net";
import { text } from "node:stream/consumers";
import { Agent, buildConnector } from "undici";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { s3ConnectionOf } from "../../src/backup/targets/s3-connection.ts";
import { ImportSource } from "../../src/cli/etcd-import/source.ts";
import { GatewayHttp } from "../../src/cli/gateway/gateway-http.ts";
import { racingConnector } from "../../src/client/transport/address-race.ts";
import { parseEndpoint } from "../../src/client/transport/endpoint.ts";
import { HttpClient } from "../../src/client/transport/http-client.ts";
import { CA, certify, forHost } from "../support/certificate-chains.ts";
import { DISTANT_NAME, imitateDistantHost, SLOW_MS } from "../support/distant-host.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";

const TIMEOUT_MS = 60_000;
const REQUEST = { method: "GET", path: "/" } as const;
const AGENT_VARIABLES = ["AWS_CA_BUNDLE", "http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY"];
/** Nothing listens at the other addresses. */
const [WORKING, SECOND, THIRD] = ["127.0.0.1", "127.0.0.2", "127.0.0.3"];

const root = await certify("root", null, [CA]);
const certified = await certify("n1", root, [forHost(DISTANT_NAME)]);
const ca = root.pem;

async function listen(server: Server): Promise<number> {
  const [port] = await freePorts(1);
  onTestFinished(() => void server.close());
  await once(server.listen(port, WORKING), "listening");
  return port;
}

async function serve(scheme: string): Promise<string> {
  const respond = (_, response) => response.setHeader("connection", "close").end("here");
  const server = scheme === "http" ? createServer(respond) : createHttpsServer(certified, respond);
  return `${scheme}://${DISTANT_NAME}:${await listen(server)}`;
}

const NEVER = new AbortController().signal;
const FETCHERS = {
  async client(url: string, tls: object = { ca }) {
    const client = new HttpClient(tls, TIMEOUT_MS);
    return text((await client.openUnchecked(parseEndpoint(url), REQUEST, NEVER)).chunks);
  },
  async gateway(url: string) {
    return text((await new GatewayHttp({ ca }).open(parseEndpoint(url), REQUEST, NEVER)).chunks);
  },
  async peer(origin: string) {
    const agent = new Agent({ connect: racingConnector(buildConnector, { ca }) });
    return (await agent.request({ origin, ...REQUEST })).body.text();
  },
  async bucket(url: string) {
    for (const name of AGENT_VARIABLES) vi.stubEnv(name, undefined);
    onTestFinished(() => void vi.unstubAllEnvs());
    const { httpAgent, httpsAgent } = (await s3ConnectionOf(TIMEOUT_MS)).requestHandler;
    const request = url.startsWith("https")
      ? getHttps(url, { agent: httpsAgent, ca })
      : get(url, { agent: httpAgent });
    return text((await once(request, "response"))[0]);
  },
};

describe.for(Object.keys(FETCHERS))("the connection of a %s", (kind) => {
  test.for(["http", "https"])("waits for a slow first address with %s", async (scheme) => {
    const url = await serve(scheme);
    imitateDistantHost({ [WORKING]: SLOW_MS, [SECOND]: 0 });
    expect(await FETCHERS[kind](url)).toBe("here");
  });

  test.for(["http", "https"])(
    "passes silent addresses with %s, and closes them",
    async (scheme) => {
      const url = await serve(scheme);
      const handles = imitateDistantHost({ [SECOND]: Infinity, [THIRD]: Infinity, [WORKING]: 0 });
      expect(await FETCHERS[kind](url)).toBe("here");
      await until("all attempts are closed", () => handles.every(({ fd }) => !(fd >= 0)));
    },
  );

  test("fails if every address refuses it", async () => {
    const url = await serve("http");
    imitateDistantHost({ [SECOND]: SLOW_MS, [THIRD]: 0 });
    await expect(FETCHERS[kind](url)).rejects.toThrow();
  });
});

test("a later address must have a trusted certificate too", async () => {
  const url = await serve("https");
  imitateDistantHost({ [SECOND]: Infinity, [WORKING]: 0 });
  await expect(FETCHERS.client(url, {})).rejects.toThrow("certificate");
});

test("the timeout of a connection ends all its attempts", async () => {
  const endpoint = parseEndpoint(await serve("http"));
  const handles = imitateDistantHost({ [SECOND]: Infinity, [THIRD]: Infinity });
  const opening = new HttpClient({}, 0).openUnchecked(endpoint, REQUEST, NEVER);
  await expect(opening).rejects.toThrow("timed out");
  await until("all attempts are closed", () => handles.every(({ fd }) => !(fd >= 0)));
});

test("an import waits for a slow first address of etcd", async () => {
  const server = createHttp2Server((_, response) => {
    const headers = { "content-type": "application/grpc", "grpc-status": "7" };
    response.writeHead(200, { ...headers, "grpc-message": "here" }).end();
  });
  const endpoints = [parseEndpoint(`http://${DISTANT_NAME}:${await listen(server)}`)];
  imitateDistantHost({ [WORKING]: SLOW_MS, [SECOND]: 0 });
  const options = { endpoints, tls: {}, account: null, timeoutMs: TIMEOUT_MS, warn() {} };
  const source = Object.assign(new ImportSource(options), { retryTimeoutMs: 0 });
  onTestFinished(() => source.close());
  await expect(source.revision()).rejects.toThrow("here");
});
