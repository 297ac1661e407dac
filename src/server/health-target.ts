/**
 * Tells deploy/docker/healthy.sh where this node listens, in the name of an abstract Unix socket.
 * Unlike a file, that needs no writable directory, and disappears with the process. The name has
 * the mount namespace, because containers can share a network and its socket names.
 */
import { readlinkSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { resolve } from "node:path";
import { unlessRefused } from "../lib/system.nodejs.ts";
import type { Config } from "./config/config.ts";

/** A name has 107 bytes, and its other fields take the rest. */
const PATH_BYTES_MAX = 68;

export function publishHealthTarget(
  config: Config,
  bound: readonly (AddressInfo | string)[],
): void {
  const namespace = unlessRefused(() => readlinkSync("/proc/self/ns/mnt"));
  if (!namespace) return;
  const server = createServer((socket) => socket.destroy()).unref();
  // A sandbox may forbid the socket. The check then says that it finds no node.
  server.on("error", () => {});
  server.listen(`\0quorate:${namespace} ${process.pid} ${targetOf(config, bound)}`);
}

/** `running` means that the check sends no request. */
function targetOf(config: Config, bound: readonly (AddressInfo | string)[]): string {
  // etcd's image has no check, and a member may wait for the others during a swap.
  if (config.convertsEtcdData) return "running";
  const tcp = bound.find((each) => typeof each !== "string");
  if (tcp === undefined) {
    const path = resolve(bound[0] as string);
    return Buffer.byteLength(path) > PATH_BYTES_MAX ? "running" : `unix ${path}`;
  }
  const scheme = config.clientListen.find((each) => "port" in each)?.isTls ? "https" : "http";
  // A node on all addresses listens on IPv4 too, and a container may lack IPv6.
  return `${scheme} ${tcp.address === "::" ? "127.0.0.1" : tcp.address}/${tcp.port}`;
}
