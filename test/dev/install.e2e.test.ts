/** `make install` on less usual machines, with real npm and a small substitute for Node.js. */
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { temporaryFolder } from "../server/bootstrap/data-dirs.ts";
import { ROOT, toolMissing } from "./make-run.ts";

/** Like the real package, this creates its program in a script. FAULT makes that go wrong. */
const PREINSTALL = `
  [ "$FAULT" != download ] || exit 1
  line='echo pinned'
  [ "$FAULT" != loader ] || line='echo "libatomic.so.1: cannot open" >&2; exit 127'
  printf '#!/bin/sh\\n%s\\n' "$line" >program && chmod +x program`;
const IGNORE_SCRIPTS = { npm_config_ignore_scripts: "true" };
const FAULTS = [
  { name: "ignore-scripts", env: IGNORE_SCRIPTS, cause: "ignore-scripts" },
  { name: "a failed download", env: { FAULT: "download" }, cause: "could not download" },
  { name: "a missing library", env: { FAULT: "loader" }, cause: "libatomic1" },
];

/** A project that needs at least this version of Node.js. */
function checkout(oldest: string) {
  const cwd = temporaryFolder();
  const write = (path: string, json: object) =>
    writeFileSync(join(cwd, path), JSON.stringify(json));
  const run = (line: string, own: NodeJS.ProcessEnv = {}) => {
    const env = { PATH: process.env["PATH"], HOME: cwd, npm_config_offline: "true", ...own };
    return spawnSync("sh", ["-c", line], { cwd, env, encoding: "utf8" });
  };
  for (const path of ["Makefile", "dev/install.sh"]) cpSync(join(ROOT, path), join(cwd, path));
  const node = { name: "node", version: "1.0.0", bin: { node: "program" } };
  mkdirSync(join(cwd, "package"));
  write("package/package.json", { ...node, scripts: { preinstall: PREINSTALL } });
  execFileSync("tar", ["-czf", "node.tgz", "package"], { cwd });
  const resolved = `file:${cwd}/node.tgz`;
  const about = { engines: { node: `>=${oldest}` }, devDependencies: { node: resolved } };
  const locked = { ...node, resolved, dev: true, hasInstallScript: true };
  const packages = { "": about, "node_modules/node": locked };
  for (const folder of [".", "dev/oldest-node"]) {
    mkdirSync(join(cwd, folder), { recursive: true });
    write(`${folder}/package.json`, { ...about, allowScripts: { [resolved]: true } });
    write(`${folder}/package-lock.json`, { lockfileVersion: 3, packages });
  }
  const version = () => run("node_modules/.bin/node --version").stdout.trim();
  return { cwd, run, version };
}

describe.skipIf(toolMissing !== null)("make install", () => {
  test.for(FAULTS)("with $name, uses the machine's Node.js", ({ env, cause }) => {
    const { run, version } = checkout("22.19");
    const stderr = expect.stringContaining(cause);
    expect(run("make install", env)).toMatchObject({ status: 0, stderr });
    expect(version()).toBe(process.version);
    expect(run("make install", env).stdout).not.toContain("installing");
  });

  test.for(FAULTS)("with $name and an old Node.js, names the remedies", ({ env, cause }) => {
    const { cwd, run, version } = checkout("100.2");
    const { status, stderr } = run("make install", env);
    expect(status).toBe(2);
    expect(stderr).toContain(cause);
    expect(stderr).toContain("Node.js 100.2 or later");
    expect(existsSync(join(cwd, "node_modules/.bin/node"))).toBe(false);
    expect(run("make install").status).toBe(0);
    expect(version()).toBe("pinned");
  });

  test("completes an npm ci without development dependencies", () => {
    const { run, version } = checkout("22.19");
    expect(run("npm ci && make install", { NODE_ENV: "production" }).status).toBe(0);
    expect(version()).toBe("pinned");
  });

  test("replaces a broken Node.js, even if that is first on the PATH", () => {
    const { run, version } = checkout("22.19");
    const line = 'npm ci && PATH="$PWD/node_modules/.bin:$PATH" make install';
    expect(run(line, { FAULT: "loader" }).status).toBe(0);
    expect(version()).toBe(process.version);
  });

  test("accepts a complete npm ci, until its Node.js is gone", () => {
    const { cwd, run, version } = checkout("22.19");
    expect(run("npm ci && make install").stdout).not.toContain("installing");
    rmSync(join(cwd, "node_modules/node/program"));
    run("make install");
    expect(version()).toBe("pinned");
  });

  test("never substitutes another version for the oldest Node.js", () => {
    const { status, stdout, stderr } = checkout("22.19").run("make test-oldest", IGNORE_SCRIPTS);
    expect(status).toBe(2);
    expect(stderr).toContain("No other version");
    expect(stdout).not.toContain("vitest");
  });
});
