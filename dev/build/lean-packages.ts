/** Keeps code that a node never runs out of its start. Loading it costs CPU time and memory. */
import type { Plugin } from "rolldown";

const PART = "part:";
const UNUSED = "unused:";

/**
 * The parts of packages whose entry points load everything, such as undici's `fetch`, caches and
 * mocks. The server's modules get these instead. An import of any other name fails the build.
 */
const PARTS: ReadonlyMap<string, string> = new Map([
  [
    "undici",
    `import request from "undici/lib/api/api-request.js";
    import Dispatcher from "undici/lib/dispatcher/dispatcher.js";
    Dispatcher.prototype.request = request;
    export { default as buildConnector } from "undici/lib/core/connect.js";
    export { default as Agent } from "undici/lib/dispatcher/agent.js";
    export { default as Client } from "undici/lib/dispatcher/client.js";
    export { default as Pool } from "undici/lib/dispatcher/pool.js";`,
  ],
  ["prom-client", 'export { default as Registry } from "prom-client/lib/registry.js";'],
]);

/** Fastify needs these only for JSON schemas, for `inject`, and for the versions of plugins. */
const UNUSED_BY_FASTIFY: ReadonlySet<string> = new Set([
  "@fastify/ajv-compiler",
  "@fastify/fast-json-stringify-compiler",
  "light-my-request",
  "semver",
]);

/** Replaces packages by their parts, or by a stub that throws when it is used. */
export function leanPackages(root: string): Plugin {
  return {
    name: "lean-packages",
    resolveId(id, importer = "") {
      if (importer.startsWith(PART)) return this.resolve(id, `${root}/package.json`);
      if (PARTS.has(id) && /^\/src\/(server|net)\//.test(importer.slice(root.length))) {
        return PART + id;
      }
      const isUnused = UNUSED_BY_FASTIFY.has(id) && importer.includes("/node_modules/fastify/");
      return isUnused ? UNUSED + id : null;
    },
    load(id) {
      if (id.startsWith(PART)) return PARTS.get(id.slice(PART.length));
      if (!id.startsWith(UNUSED)) return null;
      const message = JSON.stringify(`${id.slice(UNUSED.length)} is not part of this program`);
      // Fastify creates its compilers at every start, but calls them only for a schema.
      return `module.exports = () => () => { throw new Error(${message}); };`;
    },
  };
}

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
