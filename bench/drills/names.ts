/** A name server that the system's resolver uses, inside private network and mount namespaces. */
import { spawnSync } from "node:child_process";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { join } from "node:path";

const ISOLATED_FLAG = "--isolated";
const SET_UP = 'ip link set lo up && mount --bind "$0" /etc/resolv.conf && exec "$@"';
const UNSHARE_ARGS = ["-rmn", "sh", "-c", SET_UP, join(import.meta.dirname, "resolv.conf")];

export const IS_ISOLATED = process.argv.includes(ISOLATED_FLAG);

/** Runs this program again in the namespaces, and exits. Returns why, if that is not possible. */
export function restartIsolated(): string {
  const { status, error, stderr } = spawnSync("unshare", [...UNSHARE_ARGS, "true"]);
  if (status !== 0) return error?.message ?? String(stderr).trim();
  const args = [...UNSHARE_ARGS, ...process.argv, ISOLATED_FLAG];
  process.exit(spawnSync("unshare", args, { stdio: "inherit" }).status ?? 1);
}

/** The layout of a message is in RFC 1035, section 4.1. */
const HEADER_BYTES = 12;
const RESPONSE_FLAGS = 0x8180;
const TYPE_A = 1;
/** The question's name, type A, class IN, a TTL of 0, and the four bytes of 127.0.0.1. */
const LOOPBACK_RECORD = Buffer.from("c00c000100010000000000047f000001", "hex");

function responseTo(query: Buffer): Buffer {
  const typeAt = query.indexOf(0, HEADER_BYTES) + 1;
  const records = query.readUInt16BE(typeAt) === TYPE_A ? [LOOPBACK_RECORD] : [];
  const response = Buffer.concat([query.subarray(0, typeAt + 4), ...records]);
  response.writeUInt16BE(RESPONSE_FLAGS, 2);
  response.writeUInt16BE(records.length, 6);
  return response.fill(0, 8, HEADER_BYTES);
}

/** Resolves every name to 127.0.0.1. It does not keep the process alive. */
export class NameServer {
  delayMs = 0;

  async listen(): Promise<void> {
    const socket = createSocket("udp4", (query, { port, address }) => {
      setTimeout(() => socket.send(responseTo(query), port, address), this.delayMs).unref();
    });
    await once(socket.bind(53, "127.0.0.1").unref(), "listening");
  }
}
