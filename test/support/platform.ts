/** What some tests need, and not every machine has. */
import { spawnSync } from "node:child_process";
import { createSocket } from "node:dgram";

export const hasFlock = spawnSync("flock", ["--version"]).status === 0;

/** macOS has only the loopback address 127.0.0.1. */
export const hasSecondLoopback = await new Promise<boolean>((resolve) => {
  const socket = createSocket("udp4");
  const finish = (isBound: boolean) => socket.close(() => resolve(isBound));
  socket.once("error", () => finish(false)).bind(0, "127.0.0.2", () => finish(true));
});
