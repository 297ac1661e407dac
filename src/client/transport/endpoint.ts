/** Parses the client URL of a node, which may include a proxy's path prefix and credentials. */
import { optional, validateKey, validateList, validateString } from "../arguments.ts";
import { checkedHeaders } from "./headers.ts";

export interface Endpoint {
  /** The URL for messages, without credentials or a trailing slash. */
  readonly url: string;
  readonly origin: string;
  /** The prefix of the path of each request. May be empty. */
  readonly path: string;
  /** The headers to send with each request. */
  readonly headers: Readonly<Record<string, string>>;
}

/** The client's credentials. A token takes precedence over a password. */
export interface Identity {
  readonly token?: string | undefined;
  readonly user?: string | undefined;
  readonly password?: string | undefined;
}

/** An identity as a program passes it. Null means that a credential is not set. */
export type Credentials = { readonly [Name in keyof Identity]?: string | null | undefined };

/** A host, a port or both. Digits alone are not a host: they were probably meant as a port. */
const WITHOUT_SCHEME = /^(?=[^/])(\[[\da-fA-F:.]+\]|(?!\d+(?:\/|$))[\w.-]+)?(:\d{1,5})?(?=\/|$)/;
const CLIENT_PORT = 4001;

/** Completes `host:port`, `host` and `:port` to a URL. Any other text is returned unchanged. */
export function withScheme(text: string, scheme: string, defaultPort = CLIENT_PORT): string {
  return text.replace(WITHOUT_SCHEME, (_, host = "127.0.0.1", port = `:${defaultPort}`) => {
    return `${scheme}://${host}${port}`;
  });
}

export interface EndpointDefaults {
  readonly scheme: string;
  /** Whether requests carry a password or a token. */
  readonly sendsSecret: boolean;
  readonly port?: number;
}

/** Like `withScheme`, but a secret leaves this machine in plain text only after `http://`. */
export function completeEndpoint(
  text: string,
  { scheme, sendsSecret, port }: EndpointDefaults,
): string {
  const host = URL.parse(withScheme(text, scheme))?.hostname.replace(/^\[|]$/g, "") ?? "";
  return withScheme(text, sendsSecret && !isLoopback(host) ? "https" : scheme, port);
}

/** Whether only this machine can connect to the host. */
export function isLoopback(host: string): boolean {
  return host === "localhost" || host === "::1" || /^127\.\d+\.\d+\.\d+$/.test(host);
}

export function hasSecret({ token, password }: Identity): boolean {
  return Boolean(token || password);
}

export function validateIdentity({ token, user, password }: Credentials): Identity {
  return {
    token: optional(validateString, "token", token ?? undefined),
    user: optional(validateString, "user", user ?? undefined),
    password: optional(validateString, "password", password ?? undefined),
  };
}

interface EndpointOptions {
  readonly endpoints: readonly string[];
  readonly headers?: Endpoint["headers"] | undefined;
}

/** Parses the endpoints of a client. Throws TypeError if an option is invalid. */
export function parseEndpoints(
  { endpoints, headers }: EndpointOptions,
  { scheme, identity }: { readonly scheme: string; readonly identity: Identity },
): Endpoint[] {
  const parsed = validateList("endpoints", endpoints, validateKey).map((url) =>
    parseEndpoint(completeEndpoint(url, { scheme, sendsSecret: hasSecret(identity) }), identity),
  );
  if (parsed.length === 0) throw new TypeError("at least one endpoint is required");
  if (identity.password && parsed.every((each) => each.headers["authorization"] === undefined)) {
    throw new TypeError("password needs a user: set user, or put its name in the endpoints");
  }
  const extra = checkedHeaders(headers);
  return parsed.map((each) => ({
    ...each,
    headers: { ...extra, ...checkedHeaders(each.headers) },
  }));
}

/** Throws TypeError if the text is not an HTTP URL. A query or fragment is ignored. */
export function parseEndpoint(text: string, identity: Identity = {}): Endpoint {
  const url = URL.parse(text);
  if (url?.protocol !== "http:" && url?.protocol !== "https:") {
    throw new TypeError(`an endpoint must be a URL such as http://127.0.0.1:4001, not ${text}`);
  }
  const { origin, pathname } = url;
  const path = pathname.replace(/\/+$/, "");
  return { url: origin + path, origin, path, headers: authorizationOf(url, identity) };
}

function authorizationOf(
  { username, password }: URL,
  { token, ...given }: Identity,
): Endpoint["headers"] {
  if (token !== undefined) return { authorization: `Bearer ${token}` };
  const user = given.user ?? unescaped(username);
  if (user === "" && password === "") return {};
  const bytes = Buffer.from(`${user}:${given.password ?? unescaped(password)}`);
  return { authorization: `Basic ${bytes.toString("base64")}` };
}

function unescaped(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw new TypeError("the name or password of an endpoint has a % that must be written as %25");
  }
}

/**
 * Resolves a URL that a node reported. A configured endpoint with the same origin supplies its
 * headers and credentials. Other servers get credentials only if they and all endpoints use TLS,
 * because then both the reporting node and the reported server are authenticated.
 */
export function reportedEndpoint(
  text: string,
  configured: readonly Endpoint[],
  identity: Identity,
): Endpoint {
  const requested = parseEndpoint(text);
  const known =
    configured.find(({ url }) => url === requested.url) ??
    configured.find(({ origin }) => origin === requested.origin);
  if (known !== undefined) {
    return { ...requested, headers: { ...known.headers, ...requested.headers } };
  }
  const isAllTls = [requested, ...configured].every(({ url }) => url.startsWith("https:"));
  return isAllTls ? parseEndpoint(text, identity) : requested;
}
