/** Installs on less usual machines, with real npm and a small substitute for Node.js. */
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { ROOT, toolMissing } from "./make-run.ts";

/** Like the real package, this creates its program in a script. FAULT makes that go wrong. */
const PREINSTALL = `
  [ "$FAULT" != download ] || exec node --eval 'require("node-other-platform")'
  line='[ "$1" = --version ] || exec "${process.execPath}" "$@"; echo v1.0.0'
  [ "$FAULT" != loader ] || line='echo "libatomic.so.1: cannot open" >&2; exit 127'
  printf '#!/bin/sh\\n%s\\n' "$line" >program && chmod +x program`;
const NODE = {
  name: "node",
  version: "1.0.0",
  bin: { node: "program" },
  scripts: { preinstall: PREINSTALL },
};
/** Its build records the Node.js that it has run on. */
const PROJECT = {
  name: "small",
  version: "1.0.0",
  files: ["dist"],
  scripts: { prepare: "node dev/prepare.mjs", build: "mkdir dist && node --version >dist/node" },
};
const PINNED = "node_modules/.pinned-node/node_modules/node/program";
const STACK_TRACE = / {4}at /;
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
  for (const path of ["Makefile", "dev/install.sh", "dev/prepare.mjs"]) {
    cpSync(join(ROOT, path), join(cwd, path));
  }
  /** Writes a package whose only dependency is locked to a local archive. */
  const writePackage = (folder, own, dependency) => {
    for (const path of ["package", folder]) mkdirSync(join(cwd, path), { recursive: true });
    const { name, version, bin } = dependency;
    write("package/package.json", dependency);
    execFileSync("tar", ["-czf", `${name}.tgz`, "package"], { cwd });
    const resolved = `file:${cwd}/${name}.tgz`;
    const about = { ...own, devDependencies: { [name]: version } };
    const locked = { version, bin, resolved, dev: true, hasInstallScript: true };
    const packages = { "": about, [`node_modules/${name}`]: locked };
    write(`${folder}/package.json`, { ...about, allowScripts: { [resolved]: true } });
    write(`${folder}/package-lock.json`, { lockfileVersion: 3, packages });
  };
  const tool = { name: "tool", version: "1.0.0" };
  writePackage(".", { ...PROJECT, engines: { node: `^${oldest} || >=23.8` } }, tool);
  for (const folder of ["dev/pinned-node", "dev/oldest-node"]) writePackage(folder, {}, NODE);
  const version = () => run("node_modules/.bin/node --version").stdout.trim();
  return { cwd, run, version };
}

describe.skipIf(toolMissing !== null)("make install", () => {
  test.for(FAULTS)("with $name, uses the machine's Node.js", ({ env, cause }) => {
    const { run, version } = checkout("22.19");
    const result = run("make install", env);
    expect(result).toMatchObject({ status: 0, stderr: expect.stringContaining(cause) });
    expect(result.stderr).not.toMatch(STACK_TRACE);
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
    expect(version()).toBe("v1.0.0");
  });

  test("completes an npm ci without development dependencies", () => {
    const { run, version } = checkout("22.19");
    expect(run("npm ci && make install", { NODE_ENV: "production" }).status).toBe(0);
    expect(version()).toBe("v1.0.0");
  });

  test("replaces a broken Node.js, even if that is first on the PATH", () => {
    const { cwd, run, version } = checkout("22.19");
    run("npm ci");
    writeFileSync(join(cwd, PINNED), "#!/bin/sh\nexit 127");
    const line = 'PATH="$PWD/node_modules/.bin:$PATH" make install';
    expect(run(line, { FAULT: "loader" }).status).toBe(0);
    expect(version()).toBe(process.version);
  });

  test("accepts a complete npm ci, until its Node.js is gone", () => {
    const { cwd, run, version } = checkout("22.19");
    expect(run("npm ci && make install").stdout).not.toContain("installing");
    rmSync(join(cwd, PINNED));
    run("make install");
    expect(version()).toBe("v1.0.0");
  });

  test("never substitutes another version for the oldest Node.js", () => {
    const { status, stdout, stderr } = checkout("22.19").run("make test-oldest", IGNORE_SCRIPTS);
    expect(status).toBe(2);
    expect(stderr).toContain("No other version");
    expect(stdout).not.toContain("vitest");
  });
});

describe.each(["npm ci", "npm install"])("%s", (command) => {
  test("installs the pinned Node.js, which a later npm install keeps", () => {
    const { run, version } = checkout("100.2");
    expect(run(command).status).toBe(0);
    expect(run("npm install", { FAULT: "download" }).status).toBe(0);
    expect(version()).toBe("v1.0.0");
  });

  test.for(["download", "loader"])("uses the machine's Node.js if the %s fails", (FAULT) => {
    const { run, version } = checkout("22.19");
    const stderr = expect.not.stringMatching(STACK_TRACE);
    expect(run(command, { FAULT })).toMatchObject({ status: 0, stderr });
    expect(version()).toBe(process.version);
  });

  test("names the remedy if no Node.js is supported", () => {
    const { stderr } = checkout("100.2").run(command, { FAULT: "download" });
    expect(stderr).toContain("Node.js 100.2 or later");
    expect(stderr).not.toMatch(STACK_TRACE);
  });
});

const hasGit = spawnSync("git", ["--version"]).error === undefined;

describe.runIf(hasGit).each(["project", "global"])("a %s install from a Git URL", (location) => {
  function install(oldest, FAULT) {
    const { cwd, run } = checkout(oldest);
    const target = temporaryFolder();
    run("git init && git add . && git -c user.name=test -c user.email=a@example.org commit -m a");
    const flags = `--location=${location} --prefix '${target}'`;
    const env = { FAULT, npm_config_allow_git: "all" };
    const result = run(`cd '${target}' && npm install ${flags} 'git+file://${cwd}'`, env);
    return { ...result, builtOn: run(`cat "$(npm root ${flags})/small/dist/node"`).stdout.trim() };
  }

  test("builds with the pinned Node.js, or else with the machine's", () => {
    expect(install("100.2", "")).toMatchObject({ status: 0, builtOn: "v1.0.0" });
    expect(install("22.19", "download")).toMatchObject({ status: 0, builtOn: process.version });
  });

  test("fails with one message if no Node.js is supported", () => {
    const { status, stderr } = install("100.2", "download");
    expect(status).toBe(1);
    expect(stderr.match(/Node.js 100.2 or later/g)).toHaveLength(1);
    expect(stderr).not.toMatch(STACK_TRACE);
  });
});
