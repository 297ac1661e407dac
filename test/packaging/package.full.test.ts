/** The package that `npm run build` makes, installed on the oldest Node.js. */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import about from "../../package.json" with { type: "json" };
import { temporaryFolder } from "../support/temporary-folder.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";

const run = promisify(execFile);
const ROOT = join(import.meta.dirname, "..", "..");
const NPM_QUIET = ["--no-audit", "--no-fund", "--loglevel=error", "--prefer-offline"];
const [oldest] = /[\d.]+/.exec(about.engines.node);
const UNSUPPORTED = "20.19";

const registryMissing = await run("npm", ["view", "node@26", "name", "--fetch-retries=0"]).then(
  () => null,
  () => "no package registry answers",
);

/** An ES module and a CommonJS program that read a key with the named package. */
function readers(name: string, url: string) {
  const read = `
    const client = new QuorateClient({ endpoints: ["${url}"] });
    console.log((await client.get("greeting")).value);`;
  return {
    "read.js": `import { QuorateClient } from "${name}";${read}`,
    "read.cjs": `const { QuorateClient } = require("${name}");(async () => {${read}})();`,
  };
}

describe.skipIf(registryMissing !== null)(
  registryMissing ?? "the package",
  { timeout: 240_000 },
  () => {
    const folder = mkdtempSync(join(tmpdir(), "quorate-package-"));
    const env = {
      ...process.env,
      PATH: [join(folder, "node_modules", ".bin"), process.env["PATH"]].join(delimiter),
    };
    const runIn = async (cwd: string, command: string, ...args: readonly string[]) => {
      const { stdout } = await run(command, args, { cwd, env });
      return stdout.trimEnd();
    };
    const inFolder = (command: string, ...args: readonly string[]) =>
      runIn(folder, command, ...args);
    /** For the client package. It is outside `folder`, so it cannot resolve packages there. */
    const clientFolder = mkdtempSync(join(tmpdir(), "quorate-client-"));
    let files: readonly string[];

    beforeAll(async () => {
      // Leftovers of an earlier build must not be packed.
      mkdirSync(join(ROOT, "dist"), { recursive: true });
      writeFileSync(join(ROOT, "dist", "left-behind.js"), "");
      await run("npm", ["run", "build"], { cwd: ROOT });
      const pack = ["pack", "./dist", "--json", "--pack-destination", folder];
      const { stdout } = await run("npm", pack, { cwd: ROOT });
      const [packed] = JSON.parse(stdout.slice(stdout.indexOf("[\n"))) as [
        { readonly filename: string; readonly files: readonly { readonly path: string }[] },
      ];
      files = packed.files.map(({ path }) => path);
      // The install script of the package `node` provides the executable.
      writeFileSync(join(folder, "package.json"), '{"type":"module","allowScripts":{"node":true}}');
      await inFolder("npm", "install", ...NPM_QUIET, `node@${oldest}`);
      // npm now runs on the oldest Node.js, and refuses packages that need a newer one.
      await inFolder("npm", "install", ...NPM_QUIET, "--engine-strict", `./${packed.filename}`);

      await run("npm", ["run", "build:client"], { cwd: ROOT });
      const packClient = ["pack", "./dist-client", "--silent", "--pack-destination", clientFolder];
      const { stdout: file } = await run("npm", packClient, { cwd: ROOT });
      writeFileSync(join(clientFolder, "package.json"), '{"type":"module"}');
      const install = ["install", ...NPM_QUIET, "--engine-strict", `./${file.trim()}`];
      await runIn(clientFolder, "npm", ...install);
    }, 300_000);
    afterAll(() => {
      for (const path of [folder, clientFolder]) rmSync(path, { recursive: true, force: true });
    });

    test("contains only the program, the client, its types and the manifests", () => {
      const types = files.filter((path) => /^(client|testing)\/[\w-]+\.d\.c?ts$/.test(path));
      expect(types).toContain("client/index.d.ts");
      const parts = files.filter((path) => /^lib\/[\w-]+(\.min-[\w-]+)?\.cjs$/.test(path));
      const manifests = files.filter((path) => /^bundled\/.*\/package\.json$/.test(path));
      for (const name of about.builtIn) {
        expect(manifests).toContain(`bundled/${name}@${about.devDependencies[name]}/package.json`);
      }
      const testing = ["exit-with-parent.js", "index.cjs", "index.js", "probe-responder.js"].map(
        (n) => `testing/${n}`,
      );
      expect(files).toEqual(expect.arrayContaining(testing));
      const known = [...types, ...parts, ...manifests, ...testing];
      const rest = files.filter((path) => !known.includes(path));
      const fixed = ["LICENSE", "LICENSES", "README.md", "client.cjs", "client.js", "etcd.js"];
      expect(rest.sort()).toEqual([...fixed, "package.json", "quorate.js"]);
      const installed = readdirSync(join(folder, "node_modules"), { withFileTypes: true });
      const isOfNode = (name: string) => name.startsWith("node") || name.startsWith(".");
      const names = installed.map(({ name }) => name).filter((name) => !isOfNode(name));
      expect(names).toEqual(["quorate"]);
    });

    test("runs a node that the CLI and the client library can use", async () => {
      expect(await inFolder("node", "--version")).toMatch(`v${oldest}.`);
      const [client, peer] = await freePorts(2);
      const url = `http://127.0.0.1:${client}`;
      const addresses = [`--client-listen=127.0.0.1:${client}`, `--peer-listen=127.0.0.1:${peer}`];
      const node = spawn("npx", ["quorate", "serve", "--data-dir=data", ...addresses], {
        cwd: folder,
        env,
        stdio: "ignore",
        detached: true,
      });
      try {
        const isReady = () =>
          fetch(`${url}/readyz`).then(
            ({ ok }) => ok,
            () => false,
          );
        await until("the node is ready", isReady);
        expect((await fetch(`${url}/ui/main.js`)).status).toBe(200);
        await inFolder("npx", "quorate", "put", "--endpoints", url, "greeting", "hello");
        for (const [name, cwd] of Object.entries({
          quorate: folder,
          "quorate-client": clientFolder,
        })) {
          for (const [file, code] of Object.entries(readers(name, url))) {
            writeFileSync(join(cwd, file), code);
            expect(await runIn(cwd, "node", file)).toBe("hello");
          }
        }
      } finally {
        // Signal the whole group: npx, its shell and the node.
        process.kill(-(node.pid ?? 0), "SIGTERM");
        await once(node, "exit");
      }
    });

    test("installs no dependencies when packed from the repository root", async () => {
      const cwd = mkdtempSync(join(folder, "root-"));
      const pack = ["pack", "--ignore-scripts", "--silent", "--pack-destination", cwd];
      const file = await runIn(ROOT, "npm", ...pack);
      writeFileSync(join(cwd, "package.json"), "{}");
      await runIn(cwd, "npm", "install", ...NPM_QUIET, `./${file}`);
      const installed = readdirSync(join(cwd, "node_modules"));
      expect(installed.filter((name) => !name.startsWith("."))).toEqual(["quorate"]);
      expect(await runIn(cwd, "node_modules/.bin/quorate", "--version")).toBe(about.version);
      const code = 'import("quorate").then((m) => console.log(typeof m.QuorateClient))';
      expect(await runIn(cwd, "node", "-e", code)).toBe("function");
      expect(readdirSync(join(cwd, "node_modules/quorate/dist/client"))).toContain("index.d.ts");
    });

    // The real `prepare` script in a small project: installing all of Quorate's tools takes long.
    test.for(["10", "11"])("npm %s installs from git, locally and globally", async (version) => {
      const cwd = mkdtempSync(join(folder, "git-"));
      const repository = join(cwd, "repository");
      const project = {
        "package.json": JSON.stringify({
          name: "small",
          version: "1.0.0",
          bin: { small: "dist/small.js" },
          files: ["dist"],
          scripts: { prepare: about.scripts.prepare, build: "node build.cjs" },
          devDependencies: { picocolors: about.devDependencies.picocolors },
        }),
        "build.cjs": `require("picocolors");
          require("fs").mkdirSync("dist");
          require("fs").writeFileSync("dist/small.js", "#!/bin/sh\\necho built");`,
      };
      for (const path of ["dev/prepare.mjs", "dev/install.sh", "dev/pinned-node"]) {
        cpSync(join(ROOT, path), join(repository, path), { recursive: true });
      }
      for (const [name, text] of Object.entries(project)) {
        writeFileSync(join(repository, name), text);
      }
      await runIn(repository, "npm", "install", ...NPM_QUIET, "--package-lock-only");
      const commit = "git -c user.name=test -c user.email=test@example.org commit -qm test";
      await runIn(repository, "sh", "-c", `git init -q && git add . && ${commit}`);
      writeFileSync(join(cwd, "package.json"), "{}");
      await runIn(cwd, "npm", "install", ...NPM_QUIET, `npm@${version}`);
      const install = ["node_modules/.bin/npm", "install", `git+file://${repository}`] as const;
      await runIn(cwd, ...install, ...NPM_QUIET, "--global", "--prefix", join(cwd, "global"));
      expect(await runIn(cwd, "global/bin/small")).toBe("built");
      await runIn(cwd, ...install, ...NPM_QUIET);
      expect(await runIn(cwd, "node_modules/.bin/small")).toBe("built");
    });

    test("the client package has no dependencies, and the licenses of its bundle", () => {
      const names = readdirSync(join(clientFolder, "node_modules")).sort();
      expect(names).toEqual([".package-lock.json", "quorate-client"]);
      const licenses = join(clientFolder, "node_modules/quorate-client/LICENSES");
      expect(readFileSync(licenses, "utf8").match(/(?<=^=== )\S+/gm)).toEqual([
        "eventsource-parser",
        "undici",
      ]);
    });

    test("the examples of the client guide pass a strict type check", async () => {
      const guide = readFileSync(join(ROOT, "docs", "CLIENT.md"), "utf8");
      const blocks = [...guide.matchAll(/^```ts\n([^]*?)^```$/gm)].map(([, code = ""]) => code);
      writeFileSync(join(clientFolder, "guide.ts"), blocks.join(""));
      const compilerOptions = {
        strict: true,
        skipLibCheck: false,
        exactOptionalPropertyTypes: true,
        target: "ES2024",
        module: "NodeNext",
        noEmit: true,
        types: ["node"],
        typeRoots: [join(ROOT, "node_modules", "@types")],
      };
      const config = JSON.stringify({ compilerOptions, files: ["guide.ts"] });
      writeFileSync(join(clientFolder, "tsconfig.json"), config);
      await inFolder(join(ROOT, "node_modules", ".bin", "tsc"), "--project", clientFolder);
    });

    test("refuses to serve on Node.js 23.7, which lacks Zstandard", async () => {
      const cwd = temporaryFolder();
      writeFileSync(join(cwd, "package.json"), '{"allowScripts":{"node":true}}');
      await run("npm", ["install", ...NPM_QUIET, "node@23.7.0"], { cwd });
      const node = join(cwd, "node_modules", ".bin", "node");
      const bin = join(folder, "node_modules", "quorate", "quorate.js");
      const stderr = expect.stringMatching(/^quorate: .* except 23.0 to 23.7; this is 23.7.0\n$/);
      await expect(run(node, [bin, "serve"], { cwd })).rejects.toMatchObject({ code: 3, stderr });
    });

    test("reports an unsupported Node.js version in one sentence", async () => {
      const cwd = temporaryFolder();
      writeFileSync(join(cwd, "package.json"), '{"allowScripts":{"node":true}}');
      await run("npm", ["install", ...NPM_QUIET, `node@${UNSUPPORTED}.0`], { cwd });
      const node = join(cwd, "node_modules", ".bin", "node");
      const sentence = `Quorate needs Node.js ${oldest} or later; this is ${UNSUPPORTED}`;
      const bin = join(folder, "node_modules", "quorate", "quorate.js");
      const served = run(node, [bin, "serve"], { cwd: folder });
      await expect(served).rejects.toMatchObject({ code: 1, stderr: `${sentence}\n`, stdout: "" });
      const imported = run(node, ["--eval", 'import("quorate")'], { cwd: folder });
      await expect(imported).rejects.toMatchObject({ stderr: expect.stringContaining(sentence) });
      await expect(imported).rejects.toMatchObject({
        stderr: expect.not.stringMatching(/^ +at /m),
      });
    });
  },
);
