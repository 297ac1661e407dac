/** Finds the installed releases of etcd: in the directories of `ETCD_DIRS`, or else of `PATH`. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";

export interface Release {
  /** Major and minor, as in "3.5". */
  readonly version: string;
  readonly etcd: string;
  /** The program that has `snapshot restore`. */
  readonly restorer: string;
}

/** Sorted by version. A directory counts if it has both programs, as etcd's archives do. */
export function findReleases(): Release[] {
  const given = process.env["ETCD_DIRS"];
  const releases = new Map<string, Release>();
  for (const folder of (given ?? process.env["PATH"] ?? "").split(delimiter)) {
    const release = releaseIn(folder);
    if (release !== null) releases.set(release.etcd, release);
    else if (given !== undefined) throw new Error(`ETCD_DIRS: ${folder} has no release of etcd`);
  }
  return [...releases.values()].toSorted((a, b) => a.version.localeCompare(b.version));
}

function releaseIn(folder: string): Release | null {
  const etcd = join(folder, "etcd");
  const restorer = ["etcdutl", "etcdctl"].map((name) => join(folder, name)).find(existsSync);
  if (restorer === undefined || !existsSync(etcd)) return null;
  const version = /Version: (3\.\d+)/.exec(String(spawnSync(etcd, ["--version"]).stdout))?.[1];
  return version === undefined ? null : { version, etcd, restorer };
}
