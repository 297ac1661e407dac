/**
 * Replaces port 0 in the URLs of a lone node by ports that the system chooses. This happens before
 * anything else, because the node's identity and its responses contain the URLs.
 */
import type { AddressInfo } from "node:net";
import { ANY_PORT, type Config, isLoneNode } from "../config/config.ts";
import { type Address, formatAddress, type SocketFile } from "../config/values.ts";
import { holdAddress } from "./listen.ts";

/** The listen addresses of the client port or the peer port, and the URLs that it advertises. */
interface Side<Target> {
  readonly addresses: readonly Target[];
  readonly urls: readonly string[];
}

/** Rejects with OperatorError if an address cannot be used. */
export async function choosePorts(config: Config): Promise<Config> {
  if (!isLoneNode(config)) return config;
  const givenClients = { addresses: config.clientListen, urls: config.clientUrls };
  const givenPeers = { addresses: config.peerListen, urls: config.peerUrls };
  // The peer URL must stay equal to the one in --initial-cluster, and etcd derives its ids from it.
  const isPeerUrlFixed = config.initialCluster !== null || config.keepsRecordedPeerUrl;
  const clients = await choosePort(givenClients, "--client-listen");
  const peers = isPeerUrlFixed ? givenPeers : await choosePort(givenPeers, "--peer-listen");
  return Object.freeze({
    ...config,
    clientListen: clients.addresses,
    clientUrl: clients.urls[0] ?? config.clientUrl,
    clientUrls: clients.urls,
    peerListen: peers.addresses,
    peerUrl: peers.urls[0] ?? config.peerUrl,
    peerUrls: peers.urls,
  });
}

/** The port stays bound, so that no other process can take it before the listener opens. */
async function choosePort<Target extends Address | SocketFile>(
  side: Side<Target>,
  flag: string,
): Promise<Side<Target>> {
  const [first = "", ...others] = side.urls;
  const url = new URL(first);
  if (url.port !== String(ANY_PORT)) return side;
  const candidates = side.addresses.filter((at): at is Target & Address => {
    return "port" in at && at.port === ANY_PORT;
  });
  const address = candidates.find((at) => formatAddress(at) === url.host) ?? candidates[0];
  if (address === undefined) return side;
  const holder = await holdAddress(address, flag);
  const { port } = holder.address() as AddressInfo;
  url.port = String(port);
  return {
    addresses: side.addresses.map((at) => (at === address ? { ...at, port, holder } : at)),
    urls: [url.href.replace(/\/$/, ""), ...others],
  };
}
