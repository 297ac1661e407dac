/** Bundles the program and its packages into a few files, which halves the startup time. */
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type BuildOptions, build, type Plugin } from "rolldown";
import { PACKAGE_FILES, readAsset, SHARED_FILES, UI_FOLDER } from "../../src/http/asset-files.ts";
import { bcryptSource } from "../../src/service/auth/bcrypt-source.nodejs.ts";
import { startChunks } from "./chunks.ts";

const ROOT = join(import.meta.dirname, "..", "..");
const ASSET = "asset:";

/**
 * Embeds each file of `/docs` and `/ui` as a lazily loaded module, so that the program needs no
 * asset files at run time.
 */
const embedAssets: Plugin = {
  name: "assets-inside",
  resolveId: (id) => (id.startsWith(ASSET) ? id : null),
  async load(id) {
    if (id.startsWith(ASSET)) {
      const bytes = await readAsset(id.slice(ASSET.length));
      const code = `export default ${JSON.stringify(String(Buffer.from(bytes ?? [])))};`;
      return { code, moduleType: "js" };
    }
    if (!id.endsWith("/src/http/asset-files.ts")) return null;
    const names = [...PACKAGE_FILES.keys(), ...SHARED_FILES.keys(), ...readdirSync(UI_FOLDER)];
    const cases = names.map((name) => `${JSON.stringify(name)}: () => import("${ASSET}${name}"),`);
    return `const files = new Map(Object.entries({ ${cases.join("\n")} }));
      export async function readAsset(name) {
        const file = files.get(name);
        return file === undefined ? null : Buffer.from((await file()).default);
      }`;
  },
};
/** Embeds the bcrypt library as source text for the hashing worker thread. */
const embedBcrypt: Plugin = {
  name: "bcrypt-inside",
  load(id) {
    if (!id.endsWith("/src/service/auth/bcrypt-source.nodejs.ts")) return null;
    return `export const bcryptSource = () => ${JSON.stringify(bcryptSource())};`;
  },
};
const common: BuildOptions = {
  cwd: ROOT,
  platform: "node",
  logLevel: "warn",
  // The package's main file is UMD, whose calls of `require` cannot be bundled.
  resolve: { alias: { "jsonc-parser": "jsonc-parser/lib/esm/main.js" } },
};
/**
 * V8 keeps the source in memory, at two bytes for each character unless all of it is ASCII. Names
 * and lines stay, for stack traces. The notices of the packages are in the file LICENSES.
 */
const COMPACT = { charset: "ascii", comments: false } as const;

/** The installed command. An `import` of the chunk would scan it for exports first. */
const COMMAND = `\
#!/usr/bin/env node
import { createRequire } from "node:module";
createRequire(import.meta.url)("./lib/bin.cjs");
`;

/** Writes the program and the client into `folder`. Returns the file to run. */
export async function bundle(folder: string, plugins: readonly Plugin[] = []): Promise<string> {
  await bundleChunks(join(folder, "lib"), plugins);
  await bundleClient(join(folder, "client"));
  const command = join(folder, "quorate.js");
  writeFileSync(command, COMMAND);
  return command;
}

/**
 * Writes the program into `folder`, with the entry point `bin.cjs`. The package and the single
 * executable run the same chunks.
 *
 * The chunks are CommonJS, because the executable has no stable API to compile an ES module. An
 * `import` would also evaluate all exports of a module of Node.js, and many of those load further
 * modules, such as a second copy of undici.
 */
export async function bundleChunks(folder: string, plugins: readonly Plugin[] = []): Promise<void> {
  await build({
    ...common,
    plugins: [embedAssets, embedBcrypt, ...plugins],
    input: "src/bin.ts",
    preserveEntrySignatures: "allow-extension",
    output: {
      dir: folder,
      format: "cjs",
      strict: true,
      dynamicImportInCjs: false,
      entryFileNames: "[name].cjs",
      chunkFileNames: "[name]-[hash].cjs",
      ...COMPACT,
      codeSplitting: { groups: [startChunks(ROOT)] },
    },
  });
}

/**
 * Writes the client as `<path>.js`, and as `<path>.cjs` for Jest, whose `require` cannot load an ES
 * module.
 *
 * Applications bundle the client again, often as CommonJS, where `import.meta.url` is undefined.
 * Rolldown's own `require` needs that URL. The client requires only modules of Node.js.
 */
export async function bundleClient(path: string): Promise<void> {
  const intro = "const require = (name) => process.getBuiltinModule(name);";
  const outputs = [
    { file: `${path}.js`, format: "esm", polyfillRequire: false, intro },
    { file: `${path}.cjs`, format: "cjs", codeSplitting: false },
  ] as const;
  for (const output of outputs) {
    await build({
      ...common,
      input: "src/client/index.ts",
      output: { ...output, strictExecutionOrder: true },
    });
  }
}
