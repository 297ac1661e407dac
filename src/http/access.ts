/**
 * Which host names a node goes by, and which web pages may use it: docs/SECURITY.md.
 *
 * A browser sends what any page asks it to, to any address. A page whose own name is bound to this
 * node after it was loaded (DNS rebinding) can even read the answers.
 */
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from "node:http";
import { isIPv4 } from "node:net";
import type { Gate } from "../service/gate.ts";
import { HttpError } from "./errors.ts";

export interface AccessRules {
  /** Names and addresses of this node, as URLs write them; `*`: any name. */
  readonly hosts: readonly string[];
  /** Whether requests may also name any IP address and any private name. */
  readonly allowPrivateHosts: boolean;
  /** Origins whose pages may read and write; `*`: pages of any origin may read. */
  readonly origins: readonly string[];
  /** Whether `*` in `origins` also allows writes, as in etcd. */
  readonly mayAnyOriginWrite?: boolean;
}

/** The names of every node on its own machine. */
const LOCAL_HOSTS = ["localhost", "127.0.0.1", "[::1]"];
/** Names below these cannot be registered, so no web page on the internet has one. */
const PRIVATE_DOMAINS: ReadonlySet<string> = new Set(["internal", "local", "localhost", "svc"]);
const ANY = "*";
const READS: ReadonlySet<string> = new Set(["GET", "HEAD", "OPTIONS"]);
const DNS_NAME_CHARS_MAX = 255;

/** An origin that is safe in a header. Client URLs come from other nodes. */
const ORIGIN = /^https?:\/\/([\w.-]+|\[[\da-f:]+\])(:\d+)?$/;

/**
 * The origins of the other members' client URLs. The console that one member served continues at
 * another when the first one fails.
 */
export function memberOrigins({ service }: Gate): readonly string[] {
  if (service === null) return [];
  const { id } = service.raftStatus();
  return service.members.view().members.flatMap(({ name, clientUrl }) => {
    const origin = URL.parse(clientUrl ?? "")?.origin ?? "";
    return name !== id && ORIGIN.test(origin) ? origin : [];
  });
}

/** Decides about each request by its headers. */
export class Access {
  readonly #hosts: ReadonlySet<string>;
  readonly #allowPrivateHosts: boolean;
  readonly #origins: ReadonlySet<string>;
  readonly #isOpenToAll: boolean;
  readonly #memberOrigins: () => readonly string[];
  /** The host that was last found to be this node: most requests name the same. */
  #known = "";

  constructor(
    { hosts, allowPrivateHosts, origins, mayAnyOriginWrite = false }: AccessRules,
    members: () => readonly string[],
  ) {
    this.#hosts = new Set([...LOCAL_HOSTS, ...hosts]);
    this.#allowPrivateHosts = allowPrivateHosts;
    this.#origins = new Set(origins);
    this.#isOpenToAll = mayAnyOriginWrite && origins.includes(ANY);
    this.#memberOrigins = members;
  }

  /**
   * Returns the reason to refuse the request; null: it is allowed. If a page of another origin may
   * read the response, this sets the headers that tell the browser so.
   */
  check(request: IncomingMessage, response: ServerResponse): HttpError | null {
    const { headers } = request;
    // A health check may leave the name out or empty; a browser never does.
    const { host = "", origin } = headers;
    if (host !== this.#known && !isProbe(request)) {
      if (host !== "" && !this.#isOwnHost(host)) return hostRefused(host);
      this.#known = host;
    }
    if (isOwnPage(headers) || isFollowedLink(request)) return null;
    const isAllowed = origin !== undefined && this.#isAllowed(origin);
    if (!isAllowed && !(this.#origins.has(ANY) && READS.has(wantedMethod(request)))) {
      return originRefused(origin);
    }
    response.setHeader("access-control-allow-origin", isAllowed ? origin : ANY);
    response.setHeader("access-control-expose-headers", "*");
    response.setHeader("vary", "Origin");
    if (request.method === "OPTIONS") allowRequests(response);
    return null;
  }

  #isAllowed(origin: string): boolean {
    return this.#isOpenToAll || this.#origins.has(origin) || this.#memberOrigins().includes(origin);
  }

  #isOwnHost(host: string): boolean {
    if (this.#hosts.has(ANY)) return true;
    const name = withoutPort(host).toLowerCase().replace(/\.$/, "");
    return this.#hosts.has(name) || (this.#allowPrivateHosts && isPrivate(name));
  }
}

/** Probes and scrapers use any name that reaches the node, and get no keys or values. */
function isProbe({ method = "", url = "" }: IncomingMessage): boolean {
  return READS.has(method) && /^\/((livez|readyz)(\/\w+)?|health|metrics)(\?|$)/.test(url);
}

/** Whether the request comes from a page of this node, or from no web page at all. */
function isOwnPage({ host, origin, "sec-fetch-site": site }: IncomingHttpHeaders): boolean {
  if (site === "same-origin") return true;
  if (origin === undefined) return site === undefined || site === "none";
  // Browsers leave `Sec-Fetch-Site` out where they trust neither the address nor the connection.
  return site === undefined && (origin === `http://${host}` || origin === `https://${host}`);
}

/** The browser shows the answer to its user; the page with the link cannot read it. */
function isFollowedLink({ method, headers }: IncomingMessage): boolean {
  const { "sec-fetch-mode": mode, "sec-fetch-dest": target } = headers;
  return method === "GET" && mode === "navigate" && target === "document";
}

/** The method of the request, or the one that a preflight request (OPTIONS) announces. */
function wantedMethod({ method = "", headers }: IncomingMessage): string {
  return method === "OPTIONS" ? (headers["access-control-request-method"] ?? method) : method;
}

function allowRequests(response: ServerResponse): void {
  response.setHeader("access-control-allow-methods", "GET, HEAD, PUT, POST, PATCH, DELETE");
  // `*` does not include Authorization, which a proxy in front may need.
  response.setHeader("access-control-allow-headers", "*, Authorization");
  // The longest time that browsers accept.
  response.setHeader("access-control-max-age", "7200");
}

/** The name or address in a `Host` header. Of an IPv6 address, the brackets stay. */
function withoutPort(host: string): string {
  const colon = host.lastIndexOf(":");
  return colon > host.lastIndexOf("]") ? host.slice(0, colon) : host;
}

/** Whether no page on the internet can have this host: DNS rebinding needs a registered name. */
function isPrivate(name: string): boolean {
  const domain = name.slice(name.lastIndexOf(".") + 1);
  return domain === name || PRIVATE_DOMAINS.has(domain) || isIPv4(name) || name.startsWith("[");
}

function hostRefused(host: string): HttpError {
  const name = withoutPort(host).slice(0, DNS_NAME_CHARS_MAX);
  const text = `the host name "${name}" is not allowed: to allow it, start this node with`;
  return new HttpError("HOST_NOT_ALLOWED", `${text} --allow-host ${name}`);
}

function originRefused(origin: string | undefined): HttpError {
  const flag = "--allow-origin";
  const text =
    origin === undefined || origin === "null"
      ? `this cross-origin request is not allowed: see ${flag}`
      : `requests from the origin ${origin.slice(0, DNS_NAME_CHARS_MAX)} are not allowed: to ` +
        `allow them, start this node with ${flag} and that origin`;
  return new HttpError("ORIGIN_NOT_ALLOWED", text);
}
