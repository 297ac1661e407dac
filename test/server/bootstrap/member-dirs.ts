/**
 * Helpers that create data directories for `quorate etcd`, and simulate crashes in file changes.
 */
import { hash } from "node:crypto";
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { expect } from "vitest";
import { prepareDataDirectory } from "../../../src/server/bootstrap/directory/data-directory.ts";
import {
  type DurableFiles,
  durableFiles,
} from "../../../src/server/bootstrap/directory/durable-files.ts";
import { memberPathsOf } from "../../../src/server/bootstrap/directory/member-directory.ts";
import { restore } from "../../../src/server/offline/restore.ts";
import { fixtureOf } from "../../etcd/files/fixtures.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

interface Start {
  readonly command?: "etcd" | "serve";
  readonly walDir?: string | null;
  readonly joins?: boolean;
  readonly files?: DurableFiles;
  readonly warnings?: string[];
}

export function prepare(dataDir: string, start: Start = {}) {
  const { command = "etcd", walDir = null, joins = false, files = durableFiles } = start;
  return prepareDataDirectory({
    config: {
      dataDir,
      walDir,
      convertsEtcdData: command === "etcd",
      join: [],
      initialCluster: null,
      restoreFrom: null,
      initialClusterState: joins ? "existing" : "new",
    },
    log: { info() {}, warn: (line: string) => void start.warnings?.push(line) },
    signal: new AbortController().signal,
    files,
  });
}

/** The hash of each file that matches, by its relative path. */
export function hashesIn(cwd: string, pattern = "**"): Record<string, string> {
  const paths = globSync(pattern, { cwd }).filter((path) => statSync(join(cwd, path)).isFile());
  return Object.fromEntries(
    paths.map((path) => [path, hash("sha1", readFileSync(join(cwd, path)))]),
  );
}

export const etcd = fixtureOf("3.4");
/** What version 0.2.0 recorded when it converted the fixture "stopped". */
export const ORIGIN = {
  stamp: "13 86016 1798327743145.2578",
  digest: "7cfded5128ba0f648fe353d7a0cd23a37775227c685ed554b31d30aea9a22011",
  isComplete: true,
};
export const NODE = { name: "m0", peerUrl: "http://127.0.0.1:2380", initialCluster: null };
export const NODE_FILES = "{identity.json,peers.json,wal-*,snapshot-*}";

export function create(dataDir: string, file: string, content: string | Buffer = ""): void {
  mkdirSync(dirname(join(dataDir, file)), { recursive: true });
  writeFileSync(join(dataDir, file), content);
}

export async function restoreInto(dataDir: string): Promise<string> {
  const file = join(temporaryFolder(), "etcd.db");
  writeFileSync(file, etcd.snapshot);
  await restore(file, { ...NODE, dataDir });
  create(dataDir, "peers.json", "its peers");
  return dataDir;
}

/**
 * A directory that version 0.2.0 converted, and whose `member/` was then replaced by this fixture.
 */
export async function oldDirectory(
  member: Parameters<typeof etcd.unpack>[0] | null,
  origin = ORIGIN,
) {
  const dataDir = await restoreInto(temporaryFolder());
  create(dataDir, "etcd-origin.json", JSON.stringify(origin));
  if (member !== null) etcd.unpack(member, dataDir);
  return dataDir;
}

export async function migratedDirectory(): Promise<string> {
  const dataDir = await oldDirectory("stopped");
  await prepare(dataDir);
  return dataDir;
}

export function copyOf(path: string): string {
  const copy = temporaryFolder();
  cpSync(path, copy, { recursive: true });
  return copy;
}

/** Asserts that the directory has layout 3, and no leftover of a change of the layout. */
export function expectGuard(dataDir: string): void {
  for (const path of ["member/snap/db", "member/wal"]) {
    expect(statSync(join(dataDir, path)).isDirectory(), path).toBe(true);
  }
  expect(readFileSync(join(dataDir, "member/snap/db/README"), "utf8")).toContain("runs Quorate");
  expect(readFileSync(join(dataDir, "member/quorate/layout.json"), "utf8")).toBe('{"version":3}\n');
  expect(existsSync(join(dataDir, "proxy"))).toBe(false);
}

/** Gives a directory the layout that versions 0.3.0 to 0.12.0 wrote. */
export function toLayout2(dataDir: string): string {
  for (const name of ["snap", "wal"]) rmSync(join(dataDir, "member", name), { recursive: true });
  create(dataDir, "member/snap", "This member runs Quorate.\n");
  create(dataDir, "member/quorate/layout.json", '{"version":2}\n');
  return dataDir;
}

/** The hashes of all files, and the names of all directories. */
export function treeOf(cwd: string) {
  return { paths: globSync("**", { cwd }).toSorted(), hashes: hashesIn(cwd) };
}

/** Creates a member with etcd's data and a completed initial state, ready to retire etcd. */
export async function preparedMember(log: "member/wal" | "--wal-dir" | "a link") {
  const root = temporaryFolder();
  const [dataDir, elsewhere] = [join(root, "data"), join(root, "wal")];
  etcd.unpack("restored", dataDir);
  await restoreInto(join(dataDir, "member/quorate"));
  if (log !== "member/wal") renameSync(join(dataDir, "member/wal"), elsewhere);
  if (log === "a link") symlinkSync("../../wal", join(dataDir, "member/wal"));
  return { root, walDir: log === "--wal-dir" ? "wal" : null };
}

export function pathsIn(root: string, walDir: string | null) {
  return memberPathsOf(join(root, "data"), walDir === null ? null : join(root, walDir));
}

class Crash extends Error {}

/**
 * Runs `work` with file operations of which only the first `count` succeed. A write or copy that
 * crashes leaves a partial file. Resolves to whether it crashed.
 */
export async function crashAfter(count: number, work: (files: DurableFiles) => unknown) {
  let left = count;
  const entries = Object.entries(durableFiles).map(([name, operation]) => [
    name,
    (...args: [string, string]) => {
      if (left-- > 0) return operation(...args);
      if (left === -1 && name === "write") durableFiles.write(args[0], "{");
      if (left === -1 && name === "copy") durableFiles.write(args[1], "{");
      throw new Crash();
    },
  ]);
  try {
    await work(Object.fromEntries(entries));
    return false;
  } catch (error) {
    if (error instanceof Crash) return true;
    throw error;
  }
}
