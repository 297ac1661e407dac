/** Who a client is, as far as its address tells. */
import { isIPv6, type Socket } from "node:net";

/** The groups of an IPv6 address that identify its network. One client can use all of it. */
const NETWORK_GROUPS = 4;

/** Clients of a Unix socket have no address, and neither have those that are gone. */
export function addressOf(socket: Socket): string {
  return socket.remoteAddress ?? "unknown";
}

/** An IPv4 address itself, or the network of an IPv6 address. */
export function networkOf(address: string): string {
  // An IPv6 socket shows IPv4 clients as `::ffff:` and their IPv4 address.
  if (!isIPv6(address) || address.includes(".")) return address;
  const [head = "", tail] = address.split("::");
  const groups = head === "" ? [] : head.split(":");
  if (tail !== undefined) {
    const last = tail === "" ? [] : tail.split(":");
    while (groups.length + last.length < 8) groups.push("0");
  }
  return groups.slice(0, NETWORK_GROUPS).join(":");
}
