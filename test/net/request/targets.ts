/** Lists every route and RPC of the client port, and sends requests to them. */
import { request } from "node:http";
import type { ClientHttp2Session } from "node:http2";
import { type DescMethod, toBinary, toJsonString } from "@bufbuild/protobuf";
import { etcdApi } from "../../../src/etcd/api/api.ts";
import { GATEWAY_PATHS } from "../../../src/etcd/api/gateway.ts";
import type { RouteDescription } from "../../../src/http/route.ts";
import { routesOf } from "../../../src/http/server.ts";
import { Gate } from "../../../src/service/gate.ts";
import { messageOf, type Values } from "./messages.ts";

export type Target = { readonly name: string; readonly path: string } & (
  | { readonly kind: "grpc" | "gateway"; readonly method: DescMethod }
  | { readonly kind: "http"; readonly verb: string; readonly route: RouteDescription }
);

export function allTargets(): Target[] {
  const { serviceRoutes, nodeRoutes } = routesOf(new Gate(), {});
  const routes = [...serviceRoutes, ...nodeRoutes].flatMap((route) => {
    return route.methods.map((method) => {
      const verb = method.toUpperCase();
      return { kind: "http", name: `${verb} ${route.path}`, path: route.example.url, verb, route };
    });
  });
  const calls = [...etcdApi({}, {})].flatMap(([path, { method }]) => {
    const paths = (GATEWAY_PATHS[method.parent.typeName]?.[method.name] ?? []).map(
      (end) => `/v3/${end}`,
    );
    const gateway = paths.map((each) => ({ kind: "gateway", name: each, path: each, method }));
    return [{ kind: "grpc", name: path, path, method }, ...gateway];
  });
  return [...routes, ...calls];
}

/** The body of a call, with generated values. */
export function bodyOfCall({ kind, method: { input } }: Target, values: Values): Buffer {
  const message = messageOf(input, values);
  if (kind === "gateway") return Buffer.from(toJsonString(input, message));
  const bytes = toBinary(input, message);
  const head = Buffer.alloc(5);
  head.writeUInt32BE(bytes.length, 1);
  return Buffer.concat([head, bytes]);
}

export interface Sent {
  /**
   * Resolves to the status (an HTTP code, `grpc N` or `reset`), and the tail of the body or error.
   */
  readonly ended: Promise<{ readonly status: string; readonly text: string }>;
  cancel(): void;
}

interface SendOptions {
  readonly port: number;
  readonly session: ClientHttp2Session;
  readonly path?: string;
  readonly body: Buffer | undefined;
  /** The client reads nothing. */
  readonly isNonReading?: boolean;
}

export function send(
  target: Target,
  { port, session, path = target.path, body, isNonReading }: SendOptions,
): Sent {
  const { promise: ended, resolve } = Promise.withResolvers();
  if (target.kind === "grpc") {
    const headers = { ":method": "POST", ":path": path, "content-type": "application/grpc" };
    const stream = session.request(headers).on("error", () => {});
    let status = "reset";
    let text = "";
    const note = ({ "grpc-status": code, "grpc-message": message = "" }) => {
      if (code !== undefined) [status, text] = [`grpc ${code}`, message];
    };
    stream
      .on("response", note)
      .on("trailers", note)
      .on("close", () => resolve({ status, text }));
    if (!isNonReading) stream.resume();
    stream.end(body);
    return { ended, cancel: () => stream.destroy() };
  }
  const headers = body && { "content-type": "application/json", "content-length": body.length };
  const method = target.kind === "http" ? target.verb : "POST";
  const outgoing = request({ host: "127.0.0.1", port, method, path, headers, agent: false });
  const reset = () => resolve({ status: "reset", text: "" });
  outgoing.on("error", reset).on("response", (incoming) => {
    let text = "";
    incoming
      .on("error", reset)
      .on("end", () => resolve({ status: String(incoming.statusCode), text }));
    if (!isNonReading)
      incoming.on("data", (chunk) => (text = (text + chunk.subarray(-500).toString()).slice(-500)));
  });
  outgoing.end(body);
  return { ended, cancel: () => outgoing.destroy() };
}
