/** The system calls with which certificates and keys reach the disk. */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { createSecureContext } from "node:tls";
import { describe, expect, test } from "vitest";
import { PROGRAM } from "../../cli/run.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const hasStrace = spawnSync("strace", ["-V"]).error === undefined;
const MODULE = new URL("../../../src/server/tls/auto-tls.ts", import.meta.url);
const AUTO_TLS = `
  import { autoTlsFiles } from "${MODULE.href}";
  const config = { name: "n1", autoTls: true, autoTlsDays: 1, clientUrls: [], peerUrls: [] };
  await autoTlsFiles({ config: { ...config, dataDir: process.argv[1] }, log: console });
`;

const WRITERS = [
  {
    name: "quorate certs",
    args: (root) => [PROGRAM, "certs", "create", "n1", "--dir", join(root, "new", "certs")],
    pair: "new/certs/n1",
  },
  {
    name: "--auto-tls",
    args: (root) => ["--input-type=module", "--eval", AUTO_TLS, join(root, "new")],
    pair: "new/auto-tls/node",
  },
];

function traced(args, ...options) {
  const file = join(temporaryFolder(), "trace");
  const flags = ["-y", "-o", file, "-e", "trace=/^(fsync|rename.*|mkdir.*)$", ...options];
  const { status, stderr } = spawnSync("strace", [...flags, process.execPath, ...args]);
  return { status, stderr: String(stderr), calls: readFileSync(file, "utf8").split("\n") };
}

describe.runIf(hasStrace).each(WRITERS)("$name", ({ args, pair }) => {
  test("syncs each file before its rename, and the folder after each new name", () => {
    const root = temporaryFolder();
    const { status, calls } = traced(args(root));
    expect(status).toBe(0);
    const syncedFiles = new Set();
    const unsyncedFolders = new Set();
    const created = [];
    for (const call of calls.filter((each) => each.includes(root) && each.endsWith("= 0"))) {
      if (call.startsWith("fsync")) {
        const [, path] = /<(.*)>/.exec(call);
        if (!unsyncedFolders.delete(path)) syncedFiles.add(path);
        continue;
      }
      const paths = Array.from(call.matchAll(/"(.*?)"/g), ([, path]) => path);
      if (call.startsWith("rename")) expect(syncedFiles.delete(paths[0]), call).toBe(true);
      created.push(paths.at(-1));
      unsyncedFolders.add(dirname(paths.at(-1)));
    }
    expect([...unsyncedFolders]).toEqual([]);
    expect(created).toContain(join(root, `${pair}.key`));
  });

  test("works on a file system that cannot sync", () => {
    const root = temporaryFolder();
    expect(traced(args(root), "-e", "inject=fsync:error=EINVAL")).toMatchObject({ status: 0 });
    const [cert, key] = ["crt", "key"].map((type) => readFileSync(join(root, `${pair}.${type}`)));
    expect(() => createSecureContext({ cert, key })).not.toThrow();
  });

  test("fails if the disk fails", () => {
    const { status, stderr } = traced(args(temporaryFolder()), "-e", "inject=fsync:error=EIO");
    expect(stderr).toContain("EIO");
    expect(status).not.toBe(0);
  });
});
