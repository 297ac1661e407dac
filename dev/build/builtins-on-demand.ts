/** Keeps unused modules of Node.js out of a start. `bench/tricks.ts` measures the gain. */
import type { Plugin } from "rolldown";

const BUILTIN_IMPORT = /^import (?:([\w$]+),? )?(?:(\{.*\}) )?from ("node:.*");$/gm;

/**
 * Reads the names that a chunk needs from the modules of Node.js. An `import` evaluates all exports
 * of a module, and many of those load further modules, such as a second copy of undici.
 */
export const builtinsOnDemand: Plugin = {
  name: "builtins-on-demand",
  renderChunk: (code) =>
    code.replaceAll(BUILTIN_IMPORT, (_, whole = "", names = "", module = "") => {
      const patterns: string[] = [whole, names.replaceAll(" as ", ": ")].filter(Boolean);
      // A chunk may declare a `process` of its own.
      const value = `globalThis.process.getBuiltinModule(${module})`;
      return `const ${patterns.map((pattern) => `${pattern} = ${value}`).join(", ")};`;
    }),
};
