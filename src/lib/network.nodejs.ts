/** Identifies clients by their IP address. */
import { isIPv6, type Socket } from "node:net";

/** The 16-bit groups in an IPv6 /64 prefix. A single client can use any address in its /64. */
const NETWORK_GROUPS = 4;

/** The remote address. Unix sockets and closed sockets have none. */
export function addressOf(socket: Socket): string {
  return socket.remoteAddress ?? "unknown";
}

/** Returns an IPv4 address unchanged, and the /64 prefix of an IPv6 address. */
export function clientSubnet(address: string): string {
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
