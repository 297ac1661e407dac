/** Builds and reads folders and keys. Names and contents are byte strings. */
import { lstatSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { expect } from "vitest";
import type { CliFixture } from "../fixture.ts";

export type Files = Record<string, string>;

export const bytesOf = (text: string) => Buffer.from(text).toString("latin1");
const pathOf = (folder: string, name: string) => Buffer.from(`${folder}/${name}`, "latin1");

export function writeFiles(folder: string, files: Files): string {
  mkdirSync(folder, { recursive: true });
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(pathOf(folder, dirname(name)), { recursive: true });
    writeFileSync(pathOf(folder, name), content, "latin1");
  }
  return folder;
}

/** All regular files, including those of the command itself. Links are not followed. */
export function filesOf(folder: string): Files {
  return filesBelow(folder, "", () => true);
}

/** The regular files without those of the command itself, which another pull may be changing. */
export function pulledFilesOf(folder: string): Files {
  return filesBelow(folder, "", (segment) => !segment.startsWith(".quorate"));
}

function filesBelow(folder: string, below: string, isRead: (segment: string) => boolean): Files {
  const files: Files = {};
  for (const segment of readdirSync(pathOf(folder, below), "latin1").filter(isRead)) {
    const name = below + segment;
    const stats = lstatSync(pathOf(folder, name));
    if (stats.isDirectory()) Object.assign(files, filesBelow(folder, `${name}/`, isRead));
    if (stats.isFile()) files[name] = readFileSync(pathOf(folder, name), "latin1");
  }
  return files;
}

export async function post(cli: CliFixture, path: string, body: object) {
  const headers = { "content-type": "application/json" };
  const options = { method: "POST", headers, body: JSON.stringify(body) };
  const response = await fetch(cli.cluster.running[0].url + path, options);
  const json = await response.json();
  expect(response.ok, JSON.stringify(json)).toBe(true);
  return json;
}

/** Sets keys in one transaction, and deletes those with null. Returns the revision. */
export async function setKeys(
  cli: CliFixture,
  prefix: string,
  values: Record<string, string | null>,
): Promise<number> {
  const success = Object.entries(values).map(([name, value]) => {
    const key = { key: btoa(prefix + name), key_encoding: "base64" };
    if (value === null) return { delete: key };
    return { put: { ...key, value: btoa(value), encoding: "base64" } };
  });
  return (await post(cli, "/v1/txn", { success })).revision;
}

export async function keysOf(cli: CliFixture, prefix: string): Promise<Files> {
  const range = { key: btoa(prefix), range_end: btoa(`${prefix.slice(0, -1)}0`) };
  const { kvs = [] } = await post(cli, "/v3/kv/range", range);
  return Object.fromEntries(
    kvs.map(({ key, value = "" }) => [atob(key).slice(prefix.length), atob(value)]),
  );
}

export async function revisionOf(cli: CliFixture): Promise<number> {
  return (await post(cli, "/v1/txn", {})).revision;
}

/** Creates the key of a lock in etcd's layout, and returns its name below the prefix. */
export async function putLock(cli: CliFixture, prefix: string, id: number): Promise<string> {
  const name = `leader/${id.toString(16)}`;
  await post(cli, "/v1/leases", { id, ttl: 600 });
  await post(cli, "/v1/txn", {
    success: [{ put: { key: prefix + name, value: "me", lease: id } }],
  });
  return name;
}

export function jsonLines(stdout: string): Record<string, unknown>[] {
  return stdout
    .split("\n")
    .filter((line) => line.startsWith("{"))
    .map((line) => JSON.parse(line));
}

/** The reason for each skipped key of an output in JSON, by its name below the prefix. */
export function skippedIn(stdout: string, prefix: string): Record<string, unknown> {
  const skips = jsonLines(stdout).filter(({ action }) => action === "skip");
  return Object.fromEntries(
    skips.map(({ key, key_encoding: encoding = "utf8", reason }) => {
      return [Buffer.from(key, encoding).toString("latin1").slice(prefix.length), reason];
    }),
  );
}
