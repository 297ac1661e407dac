/** The client URL of a node, which may have a path and a password if it is behind a proxy. */

export interface Endpoint {
  /** For messages: without a password, and without a slash at its end. */
  readonly url: string;
  readonly origin: string;
  /** The prefix of the path of each request. May be empty. */
  readonly path: string;
  /** Sent with each request. */
  readonly headers: Readonly<Record<string, string>>;
}

/** Who the client is, where a cluster has users. A token comes before a password. */
export interface Identity {
  readonly token?: string | undefined;
  readonly user?: string | undefined;
  readonly password?: string | undefined;
}

/** Throws TypeError if the text is not an HTTP URL. A query or fragment is ignored. */
export function endpointOf(text: string, identity: Identity = {}): Endpoint {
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
