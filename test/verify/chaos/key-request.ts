/** Sends one single-key request, and derives its outcome from the response. */
import { type Agent, request } from "undici";

export interface KeyRequest {
  readonly op: "get" | "put" | "delete";
  readonly key: string;
  /** The value of a put. */
  readonly value?: string;
  /** The key's version that the write requires; 0 means that the key must not exist. */
  readonly ifVersion?: number;
}

/**
 * The result of a request. `ok`: applied. `refused`: the condition failed, and the result has the
 * key's actual state. `failed`: never applied. `unknown`: possibly applied, now or later.
 */
export type KeyOutcome =
  | {
      readonly outcome: "ok";
      readonly version: number;
      /** The revision of this write, or of the key's last change; null if a get found no key. */
      readonly revision: number | null;
      readonly storeRevision: number;
      readonly value: string | null;
      readonly deleted: number;
    }
  | {
      readonly outcome: "refused";
      readonly version: number;
      readonly revision: number | null;
      readonly storeRevision: number;
    }
  | { readonly outcome: "failed" | "unknown"; readonly reason: string };

/** The server-side timeout. The client waits slightly longer. */
const TIMEOUT_MS = 1_000;
const CLIENT_TIMEOUT_MS = 1_300;

/** Sends the request to a node. Rejects only if the response violates the API. */
export async function sendKeyRequest(
  agent: Agent,
  url: string,
  keyRequest: KeyRequest,
): Promise<KeyOutcome> {
  const { op, key, value, ifVersion } = keyRequest;
  const query = new URLSearchParams({ timeout: `${TIMEOUT_MS}ms` });
  if (ifVersion !== undefined) query.set("version", String(ifVersion));
  try {
    const response = await request(`${url}/keys/${encodeURIComponent(key)}?${query.toString()}`, {
      method: op === "get" ? "GET" : op === "put" ? "PUT" : "DELETE",
      body: value === undefined ? null : JSON.stringify({ value }),
      headers: value === undefined ? {} : { "content-type": "application/json" },
      dispatcher: agent,
      signal: AbortSignal.timeout(CLIENT_TIMEOUT_MS),
    });
    const text = await response.body.text();
    const headers = response.headers as Record<string, string | undefined>;
    if (response.statusCode === 200) return done(op, headers, text);
    return failure(response.statusCode, text);
  } catch (error) {
    if (error instanceof UnexpectedResponse) throw error;
    return outcomeOfError(error);
  }
}

/** A response that violates the API's contract. */
export class UnexpectedResponse extends Error {
  override readonly name = "UnexpectedResponse";
}

function done(
  op: KeyRequest["op"],
  headers: Record<string, string | undefined>,
  text: string,
): KeyOutcome {
  const version = number(headers, "quorate-version");
  const exists = version > 0;
  const body = parse(text);
  if (typeof body["value"] !== "string") throw new UnexpectedResponse(`200 with ${text}`);
  return {
    outcome: "ok",
    version,
    revision: exists || op !== "get" ? number(headers, "quorate-revision") : null,
    storeRevision: number(headers, "quorate-store-revision"),
    value: exists ? body["value"] : null,
    deleted: op === "delete" ? number(headers, "quorate-deleted") : 0,
  };
}

function failure(status: number, text: string): KeyOutcome {
  const { code, outcome, details } = parse(text);
  const reason = `${status} ${String(code)}`;
  if (outcome === "unknown") return { outcome, reason };
  if (outcome !== "not_applied") throw new UnexpectedResponse(`${status} with ${text}`);
  if (code !== "VERSION_MISMATCH" && code !== "KEY_NOT_FOUND") return { outcome: "failed", reason };
  const { version, mod_revision, revision } = details as Record<string, unknown>;
  if (
    typeof version !== "number" ||
    typeof mod_revision !== "number" ||
    typeof revision !== "number"
  ) {
    throw new UnexpectedResponse(`${status} with ${text}`);
  }
  return {
    outcome: "refused",
    version,
    revision: version === 0 ? null : mod_revision,
    storeRevision: revision,
  };
}

/** Without a response, only a refused connection proves that the request was not applied. */
function outcomeOfError(error: unknown): KeyOutcome {
  const { code, name } = error as { code?: string | number; name?: string };
  const reason = typeof code === "string" ? code : (name ?? String(error));
  return { outcome: code === "ECONNREFUSED" ? "failed" : "unknown", reason };
}

function number(headers: Record<string, string | undefined>, name: string): number {
  const value = Number(headers[name]);
  if (Number.isSafeInteger(value)) return value;
  throw new UnexpectedResponse(`${name} is ${headers[name]}`);
}

function parse(text: string): Record<string, unknown> {
  try {
    return JSON.parse(text) as Record<string, unknown>;
  } catch (cause) {
    throw new UnexpectedResponse(`not JSON: ${text}`, { cause });
  }
}
