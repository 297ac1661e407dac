/** Calls a method of the etcd API over gRPC or the gateway. Messages are JSON in both cases. */
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { type DescMethod, fromJson, type JsonObject, toJson } from "@bufbuild/protobuf";
import { GATEWAY_PATHS } from "../../../../src/etcd/api/gateway.ts";
import { until } from "../../../support/until.ts";
import { RpcClient } from "../rpc-client.ts";

export interface Call {
  readonly url: string;
  readonly method: DescMethod;
  readonly requests: readonly JsonObject[];
  readonly token?: string;
  /** Recognizes the last response of interest, in a stream that the server keeps open. */
  readonly isLast?: (response: JsonObject) => boolean;
}

/** Resolves to the responses. A call that fails has none. */
export type Transport = (call: Call) => Promise<JsonObject[]>;

export const overGrpc: Transport = async ({ url, method, requests, token, isLast }) => {
  const client = new RpcClient(url);
  try {
    const call = client.open(method, token === undefined ? {} : { token });
    for (const request of requests) call.send(fromJson(method.input, request));
    call.stream.end();
    const responses: JsonObject[] = [];
    return await until(`${method.name} has responded`, () => {
      for (const message of call.received.splice(0)) {
        const response = toJson(method.output, message, { useProtoFieldName: true }) as JsonObject;
        responses.push(response);
        if (isLast?.(response)) return responses;
      }
      return call.status !== null && responses;
    });
  } finally {
    client.close();
  }
};

/** Uses gRPC for `RangeStream`, which has no path in etcd's gateway. */
export const overGateway: Transport = async (call) => {
  const { url, method, requests, token, isLast } = call;
  if (method.name === "RangeStream") return overGrpc(call);
  const [path] = GATEWAY_PATHS[method.parent.typeName][method.name];
  const { ok, body } = await fetch(`${url}/v3/${path}`, {
    method: "POST",
    headers: token === undefined ? {} : { authorization: token },
    body: requests.map((request) => JSON.stringify(request)).join("\n"),
  });
  const input = Readable.fromWeb(body).on("error", () => {});
  const responses: JsonObject[] = [];
  for await (const line of createInterface({ input })) {
    if (!ok) break;
    const response = method.methodKind === "unary" ? JSON.parse(line) : JSON.parse(line).result;
    responses.push(response);
    if (isLast?.(response)) break;
  }
  input.destroy();
  return responses;
};
