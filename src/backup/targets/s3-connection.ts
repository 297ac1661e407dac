/** The connection settings that AWS's own tools read: a private CA, a proxy, and the endpoint. */
import { createReadStream } from "node:fs";
import { stat } from "node:fs/promises";
import http from "node:http";
import https from "node:https";
import type { LookupFunction, Socket } from "node:net";
import { getProfileName, parseKnownFiles } from "@smithy/core/config";
import { PATIENT, raceAddresses } from "../../client/transport/address-race.ts";
import { InputError } from "../../lib/input-error.ts";
import { decodePem } from "../../lib/pem.nodejs.ts";
import { checkSize, readAll } from "../../lib/read-input.nodejs.ts";
import { endpointOf } from "./s3-settings.ts";

export interface S3Connection {
  readonly requestHandler: {
    readonly socketTimeout: number;
    readonly httpAgent: http.Agent;
    readonly httpsAgent: https.Agent;
  };
  /** Changes whenever the configuration file or the credentials file does. */
  readonly profiles: string;
  /** The server that the profile names, or null. */
  readonly profileEndpoint: string | null;
  /** Whether the servers that the profile and the environment name must not be used. */
  readonly ignoresConfiguredEndpoints: boolean;
  /** Whether the bucket is part of the host name, also with a custom endpoint. */
  readonly isVirtualHosted: boolean;
}

/** These variables name files that the SDK reads without any limit. */
const FILE_VARIABLES = [
  "AWS_CONFIG_FILE",
  "AWS_SHARED_CREDENTIALS_FILE",
  "AWS_WEB_IDENTITY_TOKEN_FILE",
  "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
];

/** Rejects if a file is too large, the CA bundle is unreadable, or the endpoint is invalid. */
export async function s3ConnectionOf(
  idleTimeoutMs: number,
  lookup?: LookupFunction,
): Promise<S3Connection> {
  const { env } = process;
  for (const path of FILE_VARIABLES.map((name) => env[name])) {
    if (path) await refuseLargeFile(path);
  }
  const sections = await parseKnownFiles({ ignoreCache: true });
  const profile = sections[getProfileName({})] ?? {};
  const services = sections[`services.${profile["services"]}`] ?? {};
  const endpoint = services["s3.endpoint_url"] || profile["endpoint_url"];
  const ignore =
    env["AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"] || profile["ignore_configured_endpoint_urls"];
  const ignoresConfiguredEndpoints = ignore?.toLowerCase() === "true";
  const bundle = env["AWS_CA_BUNDLE"] || profile["ca_bundle"];
  // A node calls this for each operation, so the read must not block Raft's thread.
  const ca =
    bundle && decodePem(await readAll(createReadStream(bundle), bundle), bundle, "certificate");
  const proxyEnv = proxyVariables(env);
  const options = { proxyEnv, lookup, ...(ca && { ca }) };
  const prepare = <Agent extends http.Agent>(agent: Agent, proxy: string | undefined): Agent => {
    withTimeout(agent, idleTimeoutMs);
    // With a proxy, the agent itself chooses the host to connect to.
    return proxy ? agent : withAddressRace(agent);
  };
  return {
    requestHandler: {
      socketTimeout: idleTimeoutMs,
      httpAgent: prepare(new http.Agent(options), proxyEnv["http_proxy"]),
      httpsAgent: prepare(new https.Agent(options), proxyEnv["https_proxy"]),
    },
    profiles: JSON.stringify(sections),
    profileEndpoint:
      endpoint && !ignoresConfiguredEndpoints ? endpointOf(endpoint, "the AWS profile") : null,
    ignoresConfiguredEndpoints,
    isVirtualHosted:
      profile["s3.addressing_style"] === "virtual" || env["AWS_S3_FORCE_PATH_STYLE"] === "false",
  };
}

async function refuseLargeFile(path: string): Promise<void> {
  try {
    const stats = await stat(path);
    checkSize(stats.size, path);
    // A device has no size. It may be empty like /dev/null, or endless like /dev/zero.
    if (stats.isCharacterDevice() || stats.isBlockDevice())
      await readAll(createReadStream(path), path);
  } catch (error) {
    // The SDK decides whether it needs a file that cannot be read.
    if (error instanceof InputError) throw error;
  }
}

/** Unlike Node.js, AWS's tools take a proxy without a scheme, and exempt a name's subdomains. */
function proxyVariables(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const read = (name: string): string => env[name] || env[name.toUpperCase()] || "";
  const urlOf = (proxy: string): string =>
    proxy === "" || proxy.includes("://") ? proxy : `http://${proxy.replace(/^\/\//, "")}`;
  return {
    http_proxy: urlOf(read("http_proxy")),
    https_proxy: urlOf(read("https_proxy")),
    no_proxy: read("no_proxy").replace(/\.?([^\s,]+)/g, "$1,*.$1"),
  };
}

/** Sets a socket timeout, because the SDK's timeouts do not cover the response body. */
function withTimeout<Agent extends http.Agent>(agent: Agent, idleTimeoutMs: number): Agent {
  const connect = agent.createConnection.bind(agent);
  agent.createConnection = (...args) => {
    const socket = connect(...args) as Socket;
    return socket.setTimeout(idleTimeoutMs, () => {
      const error = new Error(`the server did not respond for ${idleTimeoutMs / 1_000} s`);
      socket.destroy(Object.assign(error, { code: "ETIMEDOUT" }));
    });
  };
  return agent;
}

function withAddressRace<Agent extends http.Agent>(agent: Agent): Agent {
  const connect = agent.createConnection.bind(agent);
  agent.createConnection = (options, done) => {
    raceAddresses(
      (address, settle) => {
        // TLS takes the server's name from `servername`, which the agent has set.
        const socket = connect({ ...options, ...PATIENT, host: address ?? options.host }) as Socket;
        const fail = (error: Error): void => settle(error, null);
        return socket.once("error", fail).once("connect", () => {
          socket.off("error", fail);
          settle(null, socket);
        });
      },
      (error, socket) => done?.(error, socket as Socket),
    );
    return undefined;
  };
  return agent;
}
