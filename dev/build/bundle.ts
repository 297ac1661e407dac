/** Joins the program and its packages in a few files, which start twice as fast as the source. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { type BuildOptions, build, type Plugin } from "rolldown";
import { PACKAGE_FILES, readAsset, UI_FOLDER } from "../../src/http/asset-files.ts";
import { bcryptSource } from "../../src/service/auth/node-bcrypt-source.ts";

const ROOT = join(import.meta.dirname, "..", "..");
const ASSET = "asset:";

/**
 * Makes each file of `/docs` and `/ui` a module of its own, which is loaded when the file is asked
 * for. The program then finds them wherever it is copied to.
 */
const assetsInside: Plugin = {
  name: "assets-inside",
  resolveId: (id) => (id.startsWith(ASSET) ? id : null),
  async load(id) {
    if (id.startsWith(ASSET)) {
      const bytes = await readAsset(id.slice(ASSET.length));
      const code = `export default ${JSON.stringify(String(Buffer.from(bytes ?? [])))};`;
      return { code, moduleType: "js" };
    }
    if (!id.endsWith("/src/http/asset-files.ts")) return null;
    const names = [...PACKAGE_FILES.keys(), ...readdirSync(UI_FOLDER)];
    const cases = names.map((name) => `${JSON.stringify(name)}: () => import("${ASSET}${name}"),`);
    return `const files = new Map(Object.entries({ ${cases.join("\n")} }));
      export async function readAsset(name) {
        const file = files.get(name);
        return file === undefined ? null : Buffer.from((await file()).default);
      }`;
  },
};
/** The thread that makes bcrypt hashes gets the library as text. */
const bcryptInside: Plugin = {
  name: "bcrypt-inside",
  load(id) {
    if (!id.endsWith("/src/service/auth/node-bcrypt-source.ts")) return null;
    return `export const bcryptSource = () => ${JSON.stringify(bcryptSource())};`;
  },
};
const common: BuildOptions = {
  cwd: ROOT,
  platform: "node",
  logLevel: "warn",
  plugins: [assetsInside, bcryptInside],
};

/** Writes the program and the client into `folder`. Returns the file to run. */
export async function bundle(folder: string): Promise<string> {
  await build({
    ...common,
    input: { quorate: "src/bin.ts", client: "src/client/index.ts" },
    output: {
      dir: folder,
      format: "esm",
      chunkFileNames: "lib/[name]-[hash].js",
      // Some packages need others to have run before them, such as `reflect-metadata`.
      strictExecutionOrder: true,
    },
  });
  return join(folder, "quorate.js");
}

/** Writes the whole program into one file, which needs no other one. */
export async function bundleInOne(file: string): Promise<void> {
  const output = { file, format: "esm", codeSplitting: false } as const;
  await build({ ...common, input: "src/main.ts", output });
}
