/**
 * Host and origin checks (see docs/SECURITY.md).
 *
 * Any web page can make a browser send requests to this node. With DNS rebinding, the page can also
 * read the responses.
 *
 * A request from another origin cannot use the `fetch` option `credentials: "include"`, or the
 * header `Quorate-Forward: never`.
 */
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from "node:http";
import { isIPv4 } from "node:net";
import { isSafe } from "../net/listener/http-message.ts";
import type { Gate } from "../service/gate.ts";
import type { KvService } from "../service/kv-service.ts";
import { HttpError } from "./errors.ts";
import { valuesOf } from "./request-headers.ts";

export interface AccessRules {
  /** The allowed host names and addresses, in URL syntax. `*` allows any host. */
  readonly hosts: readonly string[];
  /** Whether any IP address and any private host name is also allowed. */
  readonly allowPrivateHosts: boolean;
  /** Origins whose pages may read and write; `*`: pages of any origin may read. */
  readonly origins: readonly string[];
  /** Whether `*` in `origins` also allows writes, as in etcd. */
  readonly mayAnyOriginWrite?: boolean;
  /** The flag that sets `origins`, for error messages. Default: `--allow-origin`. */
  readonly originFlag?: string;
}

/** Loopback hosts, which are always allowed. */
const LOCAL_HOSTS = ["localhost", "127.0.0.1", "[::1]"];
/** Top-level domains that cannot be registered, so no public web page uses them. */
const PRIVATE_DOMAINS: ReadonlySet<string> = new Set(["internal", "local", "localhost", "svc"]);
const ANY = "*";
const DNS_NAME_CHARS_MAX = 255;

/** Matches origins that are safe to put in a header. Client URLs come from other nodes. */
const ORIGIN = /^https?:\/\/([\w.-]+|\[[\da-f:]+\])(:\d+)?$/;

/** Returns the origins of the members' client URLs, except for the member named `omitted`. */
export function memberOrigins(service: KvService, omitted?: string): readonly string[] {
  return service.members.view().members.flatMap(({ name, clientUrl }) => {
    const origin = URL.parse(clientUrl ?? "")?.origin ?? "";
    return name !== omitted && ORIGIN.test(origin) ? origin : [];
  });
}

/**
 * These origins are allowed so that the console can fail over from the member that served it.
 * Returns null while this node is starting, and so does not know the members.
 */
export function otherMemberOrigins({ service }: Gate): readonly string[] | null {
  return service === null ? null : memberOrigins(service, service.raftStatus().id);
}

/** Checks the `Host` and `Origin` headers of requests, and sets the CORS headers. */
export class Access {
  readonly #hosts: ReadonlySet<string>;
  readonly #allowPrivateHosts: boolean;
  readonly #origins: ReadonlySet<string>;
  readonly #isOpenToAll: boolean;
  readonly #originFlag: string;
  readonly #memberOrigins: () => readonly string[] | null;
  /** The last allowed host, cached because most requests use the same one. */
  #lastAllowedHost = "";

  constructor(rules: AccessRules, members: () => readonly string[] | null) {
    const { hosts, allowPrivateHosts, origins, mayAnyOriginWrite = false } = rules;
    this.#hosts = new Set([...LOCAL_HOSTS, ...hosts]);
    this.#allowPrivateHosts = allowPrivateHosts;
    this.#origins = new Set(origins);
    this.#isOpenToAll = mayAnyOriginWrite && origins.includes(ANY);
    this.#originFlag = rules.originFlag ?? "--allow-origin";
    this.#memberOrigins = members;
  }

  /**
   * Returns the error to reject the request with, or null if it is allowed. Sets the CORS headers
   * for an allowed cross-origin request.
   */
  check(request: IncomingMessage, response: ServerResponse): HttpError | null {
    const error = this.#checkAs(request.headers.host ?? "", request, response);
    if (error === null) return null;
    // An absolute URL replaces `Host`, but a proxy may have rewritten only the header.
    const [sent] = valuesOf(request, "host");
    return sent ? this.#checkAs(sent, request, response) : error;
  }

  #checkAs(host: string, request: IncomingMessage, response: ServerResponse): HttpError | null {
    const { headers } = request;
    const { origin } = headers;
    // Health checks may omit the Host header or leave it empty. Browsers never do.
    if (host !== this.#lastAllowedHost && !isProbe(request)) {
      if (host !== "" && !this.#isOwnHost(host)) return hostRefused(host);
      this.#lastAllowedHost = host;
    }
    if (isSameOrigin(host, headers) || isNavigation(request)) return null;
    const isAllowed = origin !== undefined && this.#isAllowed(origin);
    if (!isAllowed && !(this.#origins.has(ANY) && isSafe(targetMethod(request)))) {
      // The console leaves its page for a member that is up, but refuses it. With this header, a
      // page cannot tell a starting node, which may still accept it, from one that is down.
      if (this.#memberOrigins() === null) {
        response.setHeader("cross-origin-resource-policy", "same-origin");
      }
      return originRefused(origin, this.#originFlag);
    }
    response.setHeader("access-control-allow-origin", isAllowed ? origin : ANY);
    response.setHeader("access-control-expose-headers", "*");
    response.setHeader("vary", "Origin");
    if (request.method === "OPTIONS") setPreflightHeaders(response);
    return null;
  }

  #isAllowed(origin: string): boolean {
    if (this.#isOpenToAll || this.#origins.has(origin)) return true;
    return this.#memberOrigins()?.includes(origin) === true;
  }

  #isOwnHost(host: string): boolean {
    if (this.#hosts.has(ANY)) return true;
    const name = withoutPort(host).toLowerCase().replace(/\.$/, "");
    return this.#hosts.has(name) || (this.#allowPrivateHosts && isPrivate(name));
  }
}

/** Probes and metrics are exempt from the host check, because they expose no keys or values. */
function isProbe({ method = "", url = "" }: IncomingMessage): boolean {
  return isSafe(method) && /^\/((livez|readyz)(\/\w+)?|health|metrics)(\?|$)/.test(url);
}

/** Whether the request is same-origin, or does not come from a web page. */
function isSameOrigin(host: string, headers: IncomingHttpHeaders): boolean {
  const { origin, "sec-fetch-site": site } = headers;
  if (site === "same-origin") return true;
  if (origin === undefined) return site === undefined || site === "none";
  // Browsers omit `Sec-Fetch-Site` for plain HTTP to hosts other than localhost.
  return site === undefined && (origin === `http://${host}` || origin === `https://${host}`);
}

/** Whether this is a top-level navigation, whose response the linking page cannot read. */
function isNavigation({ method, headers }: IncomingMessage): boolean {
  const { "sec-fetch-mode": mode, "sec-fetch-dest": target } = headers;
  return method === "GET" && mode === "navigate" && target === "document";
}

/** The method of the request, or the one that a preflight request (OPTIONS) announces. */
function targetMethod({ method = "", headers }: IncomingMessage): string {
  return method === "OPTIONS" ? (headers["access-control-request-method"] ?? method) : method;
}

function setPreflightHeaders(response: ServerResponse): void {
  response.setHeader("access-control-allow-methods", "GET, HEAD, PUT, POST, PATCH, DELETE");
  // The wildcard does not cover Authorization, which a reverse proxy may need.
  response.setHeader("access-control-allow-headers", "*, Authorization");
  // The maximum preflight cache time that browsers accept.
  response.setHeader("access-control-max-age", "7200");
}

/** Strips the port, which each proxy may append again. Keeps IPv6 brackets and a `://`. */
function withoutPort(host: string): string {
  return host.replace(/(:\d+){0,3}:(?!\/\/)[^:\]]*$/, "");
}

/** Whether the host is safe from DNS rebinding, which needs a registered domain name. */
function isPrivate(name: string): boolean {
  const domain = name.slice(name.lastIndexOf(".") + 1);
  return domain === name || PRIVATE_DOMAINS.has(domain) || isIPv4(name) || name.startsWith("[");
}

function hostRefused(host: string): HttpError {
  const name = withoutPort(host).slice(0, DNS_NAME_CHARS_MAX);
  const text = `the host name "${name}" is not allowed: to allow it, start this node with`;
  return new HttpError("HOST_NOT_ALLOWED", `${text} --allow-host ${name}`);
}

function originRefused(origin: string | undefined, flag: string): HttpError {
  const text =
    origin === undefined || origin === "null"
      ? `this cross-origin request is not allowed: see ${flag}`
      : `requests from the origin ${origin.slice(0, DNS_NAME_CHARS_MAX)} are not allowed: to ` +
        `allow them, start this node with ${flag} and that origin`;
  return new HttpError("ORIGIN_NOT_ALLOWED", text);
}
