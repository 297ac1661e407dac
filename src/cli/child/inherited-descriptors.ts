/**
 * Finds the file descriptors that this process has inherited. Node.js marks them as close-on-exec,
 * like its own, so a program gets only those that are passed explicitly. Only Linux lists them.
 *
 * If both ends of a pipe are inherited, the parent must keep both open. Otherwise the pipe is
 * mistaken for one of Node.js, and is not passed on.
 */
import { lstatSync, readdirSync, readlinkSync, statSync } from "node:fs";
import { unlessRefused } from "../../lib/system.nodejs.ts";

/** Node.js marks higher descriptors only up to the first gap, so the others pass by themselves. */
const MARKED_FD_MAX = 16;

/** Read before the command opens anything. */
const INHERITED = findInherited();

/** The `stdio` option that passes them on. */
export function inheritedStdio(): (number | "ignore")[] {
  // Another thread may have had a file open while they were read.
  const kept = INHERITED.filter(({ fd, inode }) => describe("self", fd)?.inode === inode);
  const fds = new Set([0, 1, 2, ...kept.map(({ fd }) => fd)]);
  return Array.from({ length: Math.max(...fds) + 1 }, (_, fd) => (fds.has(fd) ? fd : "ignore"));
}

function findInherited() {
  const open = (unlessRefused(() => readdirSync("/proc/self/fd")) ?? []).flatMap((name) => {
    return describe("self", Number(name)) ?? [];
  });
  return open.filter(({ fd, target, mode }) => {
    // Node.js opens these devices for its standard streams.
    if (fd > MARKED_FD_MAX && /^\/dev\/(null|pts|tty)/.test(target)) return false;
    // Its other descriptors so far belong to its event loops, which hold both ends of their pipes.
    if (target.startsWith("anon_inode:")) return false;
    const hasBothEnds = open.some((other) => other.target === target && other.mode !== mode);
    if (!target.startsWith("pipe:") || !hasBothEnds) return true;
    // `make -j` passes both ends too.
    return describe(process.ppid, fd)?.target === target;
  });
}

/** The mode of the link tells whether the descriptor reads or writes. */
function describe(pid: number | "self", fd: number) {
  const link = `/proc/${pid}/fd/${fd}`;
  return unlessRefused(() => {
    return {
      fd,
      target: readlinkSync(link),
      mode: lstatSync(link).mode,
      inode: statSync(link).ino,
    };
  });
}
