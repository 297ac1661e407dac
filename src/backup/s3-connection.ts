/** The connection settings that AWS's own tools read: a private CA, a proxy, and the URL style. */
import { readFile } from "node:fs/promises";
import http from "node:http";
import https from "node:https";
import type { LookupFunction, Socket } from "node:net";
import { getProfileName, parseKnownFiles } from "@smithy/core/config";
import { decodePem } from "../lib/node-pem.ts";

export interface S3Connection {
  readonly requestHandler: {
    readonly socketTimeout: number;
    readonly httpAgent: http.Agent;
    readonly httpsAgent: https.Agent;
  };
  /** Whether the bucket is part of the host name, also with a custom endpoint. */
  readonly isVirtualHosted: boolean;
}

/** Rejects if the CA bundle cannot be read. */
export async function s3ConnectionOf(
  idleTimeoutMs: number,
  lookup?: LookupFunction,
): Promise<S3Connection> {
  const { env } = process;
  const profile = (await parseKnownFiles({ ignoreCache: true }))[getProfileName({})] ?? {};
  const bundle = env["AWS_CA_BUNDLE"] || profile["ca_bundle"];
  // A node calls this for each operation, so the read must not block Raft's thread.
  const ca = bundle && decodePem(await readFile(bundle), bundle, "certificate");
  const options = { proxyEnv: env, lookup, ...(ca && { ca }) };
  return {
    requestHandler: {
      socketTimeout: idleTimeoutMs,
      httpAgent: withTimeout(new http.Agent(options), idleTimeoutMs),
      httpsAgent: withTimeout(new https.Agent(options), idleTimeoutMs),
    },
    isVirtualHosted:
      profile["s3.addressing_style"] === "virtual" || env["AWS_S3_FORCE_PATH_STYLE"] === "false",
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
