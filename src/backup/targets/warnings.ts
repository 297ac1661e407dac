/** Finds settings of `--backup-to` that work today, but fail when a backup is needed. */
import { existsSync, realpathSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { readSystemFile } from "../../lib/system.nodejs.ts";
import { isS3 } from "./open-target.ts";

/** Container runtimes create one of these files. */
const CONTAINER_FILES = ["/.dockerenv", "/run/.containerenv"];
const MOUNTS_FILE = "/proc/self/mountinfo";

export function backupWarnings(to: string | null, recipients: readonly string[]): string[] {
  const warnings = recipientWarnings(recipients);
  const mounts = readSystemFile(MOUNTS_FILE);
  if (to === null || isS3(to) || mounts === "") return warnings;
  if (!isEphemeral(existingPart(resolve(to)), mounts, CONTAINER_FILES.some(existsSync)))
    return warnings;
  const advice = "mount a volume there, or use a bucket";
  return [...warnings, `the backups in ${to} will not outlive this container or pod: ${advice}`];
}

function recipientWarnings(recipients: readonly string[]): string[] {
  const some = (pattern: RegExp): boolean => recipients.some((each) => pattern.test(each));
  const warnings: string[] = [];
  if (some(/^age1(tag)?pq1/) && some(/^age1(?!(tag)?pq1)/)) {
    warnings.push(
      "--backup-recipient mixes post-quantum and classic keys, so the backups have no " +
        "post-quantum protection: use one kind",
    );
  }
  if (some(/^age1tag(pq)?1/) && !some(/^age1(?!tag(pq)?1)/)) {
    warnings.push(
      "--backup-recipient has only hardware keys (age1tag), which --identity cannot use, so the " +
        "log archive cannot be restored: add a key from age-keygen",
    );
  }
  return warnings;
}

function existingPart(path: string): string {
  return existsSync(path) ? realpathSync(path) : existingPart(dirname(path));
}

/** Whether a path is in a container's own file system, or in a pod's `emptyDir`. */
export function isEphemeral(path: string, mountInfo: string, hasContainerFile: boolean): boolean {
  const mounts = mountInfo.split("\n").flatMap((line) => {
    const [, , , source = "", point] = line.split(" ");
    const folder = point?.replaceAll("\\040", " ").replace(/\/$/, "");
    return `${path}/`.startsWith(`${folder}/`)
      ? [{ line, source, length: folder?.length ?? 0 }]
      : [];
  });
  const mount = mounts.toSorted((one, other) => one.length - other.length).at(-1);
  if (mount === undefined) return false;
  // Without an overlay, the root of a container is a folder of the host.
  const isContainer =
    (hasContainerFile && mount.source !== "/") || / - (fuse[.-])?overlay/.test(mount.line);
  return mount.length === 0 ? isContainer : mount.source.includes("kubernetes.io~empty-dir");
}
