/** Translates etcd's URLs: where a member listens, what it advertises, and who its peers are. */
import { networkInterfaces } from "node:os";
import { unlessRefused } from "../../../lib/system.nodejs.ts";
import { nodeIdFromPeerUrl, nodeIdFromName } from "../../../service/members/member-names.ts";
import { normalizeOrigin } from "../../../lib/url.nodejs.ts";
import { parseList } from "../../../lib/parse.ts";
import { ConfigError, type RawSetting, invalidValue, unlistedNode } from "../config.ts";
import type { Translation } from "./translation.ts";

const CLIENT_URL = "http://localhost:2379";
const PEER_URL = "http://localhost:2380";

const PORT_URL = /^https?:\/\/(\[[\da-fA-F:.]+\]|[^\s:/]*):\d{1,5}$/;
const SOCKET_URL = /^unix(s?):(?:\/\/)?(.+)$/;
const ALL_IPV4 = /^https?:\/\/0\.0\.0\.0:(\d+)$/;

/** Throws ConfigError. */
export function translateAddresses(to: Translation): void {
  const clients = urlsOf(to.get("listen-client-urls")) ?? [CLIENT_URL];
  const peers = urlsOf(to.get("listen-peer-urls")) ?? [PEER_URL];
  const metrics = urlsOf(to.get("listen-metrics-urls"));
  const allClients = [...clients, ...(urlsOf(to.get("listen-client-http-urls")) ?? [])];
  if (peers.some((url) => SOCKET_URL.test(url))) {
    throw new ConfigError("--listen-peer-urls cannot have a Unix socket: use http or https");
  }
  to.set("clientListen", listenersOf(allClients), "listen-client-urls");
  to.set("peerListen", listenersOf(peers), "listen-peer-urls");
  if (metrics) to.set("metricsListen", listenersOf(metrics), "listen-metrics-urls");
  to.set("clientUrl", advertisedToClients(to, clients).join(), "advertise-client-urls");
  translateMembers(to, peers);
}

/** Returns the URLs sorted, as in etcd, or null if the flag is not set. */
function urlsOf(given: RawSetting | null): readonly string[] | null {
  if (given === null) return null;
  const urls = parseList(given.text, (text) => {
    const url = text.replace(/^[a-z]+:/i, (scheme) => scheme.toLowerCase());
    return PORT_URL.test(url) || SOCKET_URL.test(url) ? url : null;
  });
  if (urls !== null) return [...new Set(urls)].toSorted();
  const must = "use URLs with a port and without a path, such as http://127.0.0.1:2379";
  throw invalidValue(given, must);
}

/** With `--socket-reuse-port`, etcd's URLs may overlap. Drops those that a wildcard covers. */
function listenersOf(urls: readonly string[]): string {
  const all = new Set(urls.map(listenText));
  const isCovered = (url: string) => {
    const wildcard = url.replace(/\/\/.*:/, `//${allAddresses()}:`);
    return wildcard !== url && !url.endsWith(":0") && PORT_URL.test(url) && all.has(wildcard);
  };
  return [...all].filter((url) => !isCovered(url)).join();
}

function listenText(url: string): string {
  const [, secure, path] = SOCKET_URL.exec(url) ?? [];
  if (path !== undefined) return `http${secure}+unix:${path}`;
  return url.replace(/\/\/(0\.0\.0\.0)?:/, `//${allAddresses()}:`);
}

/**
 * The wildcard address. In Go, 0.0.0.0 also listens on IPv6. A sandbox without netlink hides the
 * machine's addresses. `::` is safe then, because its listener falls back to IPv4.
 */
function allAddresses(): string {
  const own = ownAddresses();
  const mayHaveIpv6 = own.length === 0 || own.some(({ family }) => family === "IPv6");
  return mayHaveIpv6 ? "[::]" : "0.0.0.0";
}

function ownAddresses() {
  return Object.values(unlessRefused(networkInterfaces) ?? {}).flatMap((each) => each ?? []);
}

/** If it listens on all addresses, etcd advertises the machine's address in place of localhost. */
function withOwnHost(urls: readonly string[], byDefault: string, listen: readonly string[]) {
  const [, port] = ALL_IPV4.exec(listen[0] ?? "") ?? [];
  if (port === undefined || urls.join() !== byDefault) return urls;
  const own = ownAddresses().find(({ family, internal }) => family === "IPv4" && !internal);
  return own === undefined ? urls : [`http://${own.address}:${port}`];
}

function advertisedToClients(to: Translation, listen: readonly string[]): readonly string[] {
  const given = urlsOf(to.get("advertise-client-urls"));
  if (given === null && to.get("listen-client-urls") !== null && !to.isFromFile) {
    throw new ConfigError("--advertise-client-urls is required when --listen-client-urls is set");
  }
  const urls = (given ?? []).filter((url) => !SOCKET_URL.test(url));
  if (given !== null && urls.length < given.length) {
    to.warn("--advertise-client-urls has a Unix socket, which is not advertised");
  }
  return withOwnHost(urls.length === 0 ? [CLIENT_URL] : urls, CLIENT_URL, listen);
}

function translateMembers(to: Translation, listen: readonly string[]): void {
  const name = to.get("name")?.text ?? "default";
  const id = nodeIdFromName(name);
  const given = urlsOf(to.get("initial-advertise-peer-urls"));
  const members = membersOf(to.get("initial-cluster"));
  const isJoining = to.choice("initial-cluster-state", ["new", "existing"]) === "existing";
  if (isJoining && to.isFirstStart && members === null) {
    throw new ConfigError(
      "--initial-cluster-state=existing needs the members in --initial-cluster",
    );
  }
  // Until a newly added member starts, it has no name and is identified by its URLs.
  const added = [...(members ?? [])].find(([, urls]) => urls.some((url) => given?.includes(url)));
  if (isJoining && added !== undefined && members?.has(id) === false) {
    members.delete(added[0]);
    members.set(id, added[1]);
  }
  const listed = members?.get(id);
  const advertised = given ?? listed ?? withOwnHost([PEER_URL], PEER_URL, listen);
  const agrees = listed?.every((url) => advertised.some((own) => mayBeSame(own, url))) === true;
  if (listed !== undefined && !agrees && to.isFirstStart) {
    throw new ConfigError(
      `--initial-cluster has ${name}=${listed.join()}, but --initial-advertise-peer-urls is ` +
        `${advertised.join()}: make them equal`,
    );
  }
  // The other members use the URL in --initial-cluster.
  to.set("peerUrl", (agrees ? listed : advertised).join(), "initial-advertise-peer-urls");
  // As in etcd, the list may be out of date once the member has data.
  const isOutdated = !to.isFirstStart && (!agrees || to.isOn("force-new-cluster"));
  if (members === null || isOutdated) return;
  if (listed === undefined) {
    // Show the names as they were written, because their node ids can differ.
    const names = to.get("initial-cluster")?.text.match(/[^,=]+(?==)/g);
    throw unlistedNode(name, new Set(names));
  }
  const cluster = [...members].map(([member, [url]]) => `${member}=${url}`);
  to.set("initialCluster", cluster.join(), "initial-cluster");
}

/** Compares URLs leniently: etcd resolves host names first, but DNS may not be ready yet. */
function mayBeSame(a: string, b: string): boolean {
  const [one, other] = [URL.parse(a), URL.parse(b)];
  if (one === null || other === null) return false;
  const hasName = [one, other].some(({ hostname }) => !/^([\d.]+|\[.*\])$/.test(hostname));
  const isSameHost = hasName || one.hostname === other.hostname;
  return isSameHost && one.protocol === other.protocol && one.port === other.port;
}

/** Parses `--initial-cluster` into URLs by node id. A name may appear once for each of its URLs. */
function membersOf(given: RawSetting | null): Map<string, readonly string[]> | null {
  if (given === null) return null;
  const pairs = parseList(given.text, (item) => {
    const [, name, url = ""] = /^([^=]*)=(.*)$/.exec(item) ?? [];
    if (name === undefined || normalizeOrigin(url) === null) return null;
    return [name === "" ? nodeIdFromPeerUrl(url) : nodeIdFromName(name), url] as const;
  });
  if (pairs === null) {
    throw invalidValue(given, "use name=url,name=url, such as a=http://10.0.0.1:2380");
  }
  const members = new Map<string, readonly string[]>();
  for (const [name, url] of pairs)
    members.set(name, [...(members.get(name) ?? []), url].toSorted());
  return members;
}
