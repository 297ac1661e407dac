/** Identifies the user of a request, and audits a refusal. */
import { unescape } from "node:querystring";
import type { FastifyReply, FastifyRequest } from "fastify";
import type { AuthInfo } from "../core/kv/auth/users.ts";
import { keyFromBytes } from "../core/kv/mvcc/key.ts";
import { prefixRange } from "../core/kv/mvcc/query.ts";
import type { AuditAction } from "../service/audit.ts";
import { commonNameOf } from "../lib/tls.nodejs.ts";
import { parseCredentials } from "../service/auth/credentials.ts";
import type { KvService } from "../service/kv-service.ts";
import { abortResponse, allowIdle, Client } from "../net/listener/client.ts";
import type { RequestScope } from "../net/request/scope.ts";
import { pathOf, urlOf } from "./url.ts";

interface SignInLimits {
  readonly scope?: RequestScope | undefined;
  /** The end of the timeout that the client has sent, if any. */
  readonly deadline?: number | undefined;
}

/**
 * Authenticates the request. Resolves to null if authentication is disabled, and rejects with a
 * ServiceError if the credentials are missing or invalid, or if `scope` closes while a password
 * waits for its check.
 */
export async function authenticate(
  { authenticator, permissions }: Pick<KvService, "authenticator" | "permissions">,
  { request, raw: response }: FastifyReply,
  { scope, deadline }: SignInLimits = {},
): Promise<AuthInfo | null> {
  if (!authenticator.isEnabled) return null;
  const { raw, headers } = request;
  const client = Client.of(raw.socket).address;
  const credentials = parseCredentials(headers.authorization, commonNameOf(raw.socket));
  // A password can wait for its check for longer than the connection's idle timeout.
  if (credentials.password !== undefined) allowIdle(response, () => abortResponse(response));
  const author = await authenticator.identify({ credentials, client }, scope, deadline);
  permissions.requireUser({ author, client }, () => attemptOf(request));
  return author;
}

const AUDITED_PATH_MAX = 128;

/** Describes a request that is refused before its route has parsed it, for the audit log. */
function attemptOf(request: FastifyRequest): AuditAction {
  const url = urlOf(request);
  const path = pathOf(url);
  const { method } = request;
  const query = new URLSearchParams(url.slice(path.length));
  const inPath = /^\/(?:v1\/kv|keys)\/(.+?)\/?$/.exec(path)?.[1];
  const key = inPath === undefined ? query.get("key") : unescape(inPath);
  const name = key ?? query.get("prefix");
  if (name === null)
    return { action: "ask", about: `${method} ${path.slice(0, AUDITED_PATH_MAX)}` };
  const bytes = keyFromBytes(
    Buffer.from(name, query.get("key_encoding") === "base64" ? "base64" : "utf8"),
  );
  const action = method === "DELETE" ? "delete" : ["GET", "HEAD"].includes(method) ? "read" : "put";
  return { action, range: key === null ? prefixRange(bytes) : { key: bytes } };
}
