/** The headers and trailers of gRPC. Those of a successful call are encoded only once. */
import type { RequestHead } from "../http2/fields.ts";
import { encodeFields } from "../http2/hpack.ts";
import type { RpcCaller } from "./rpc.ts";
import type { RpcError } from "./status.ts";

const RESPONSE = [
  [":status", "200"],
  ["content-type", "application/grpc"],
] as const;
export const HEADERS = encodeFields(RESPONSE);
export const GZIP_HEADERS = encodeFields([...RESPONSE, ["grpc-encoding", "gzip"]]);
const OK = encodeFields([["grpc-status", "0"]]);
/** Some clients limit trailers to 8 KiB, and percent-encoding can triple the size. */
const MESSAGE_BYTES_MAX = 2_000;

const MS_OF_UNIT: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};
const TIMEOUT = /^\d{1,8}[HMSmun]$/;
/** The longest delay that timers support. A longer one would fire immediately. */
const TIMEOUT_MAX_MS = 2 ** 31 - 1;

export interface Metadata extends RpcCaller {
  /** The compression of requests. */
  readonly encoding: string;
  /** As in etcd, a gzip request gets a gzip response. */
  readonly acceptsGzip: boolean;
}

export function parseMetadata(
  { fields }: RequestHead,
  { client, certificate }: Pick<RpcCaller, "client" | "certificate">,
): Metadata {
  let token: string | undefined;
  let authorization: string | undefined;
  let timeoutMs: number | null = null;
  let needsLeader = false;
  let encoding = "identity";
  let accepted: string | undefined;
  for (const { role, name, value } of fields) {
    if (role !== "regular") continue;
    if (name === "grpc-timeout") timeoutMs = parseGrpcTimeout(value);
    else if (name === "token") token ??= value;
    else if (name === "authorization") authorization ??= value;
    else if (name === "hasleader") needsLeader = value === "true";
    else if (name === "grpc-encoding") encoding = value;
    else if (name === "grpc-accept-encoding") accepted = `${accepted ?? ""},${value}`;
  }
  const acceptsGzip = encoding === "gzip" && (accepted?.includes("gzip") ?? true);
  return {
    client,
    certificate,
    token,
    authorization,
    timeoutMs,
    needsLeader,
    encoding,
    acceptsGzip,
  };
}

/** Encodes the trailers that follow a message. If `error` is null, the status is OK. */
export function encodeTrailers(error: RpcError | null): Uint8Array {
  return error === null ? OK : encodeFields(statusOf(error));
}

/** The only header block of a response without messages. */
export function trailersOnly(error: RpcError | null): Uint8Array {
  return Buffer.concat([HEADERS, encodeTrailers(error)]);
}

function statusOf({ code, message }: RpcError): [string, string][] {
  const text = Array.from(Buffer.from(message).subarray(0, MESSAGE_BYTES_MAX), (byte) => {
    const isPlain = byte >= 0x20 && byte <= 0x7e && byte !== 0x25;
    return isPlain ? String.fromCharCode(byte) : `%${byte.toString(16).padStart(2, "0")}`;
  });
  return [
    ["grpc-status", String(code)],
    // HTTP/2 forbids a space at either end of a value.
    ["grpc-message", text.join("").replace(/^ | $/g, "%20")],
  ];
}

/** Parses a `grpc-timeout` value into milliseconds. Returns null if it is invalid. */
export function parseGrpcTimeout(text: string): number | null {
  if (!TIMEOUT.test(text)) return null;
  const unitMs = MS_OF_UNIT[text.charAt(text.length - 1)] ?? 1;
  return Math.min(Number.parseInt(text, 10) * unitMs, TIMEOUT_MAX_MS);
}
