/**
 * Groups the modules of a start into a few files, because Node.js pays for each file it loads. A
 * node's modules are divided into layers, so that a command loads only the layers that it uses.
 */
import { join } from "node:path";
import type { ChunkingContext, CodeSplittingGroup } from "rolldown";

const LAUNCH = ["client/nodejs-version", "server/process/launch", "server/process/compile-cache"];
/** What every command loads, and small modules that would otherwise need a file or a layer. */
const PROGRAM = [
  "main",
  "cli/at-option",
  "cli/conditions",
  "cli/entry-output",
  "client/linked-controller",
];
const SETTINGS = ["cli/commands/serve", "cli/commands/etcd"];
const SERVE = [
  "server/insecure-ports",
  "server/process/lifetime",
  "server/process/log",
  "server/serve",
];
/** Each of these takes long to load, together with its imports. */
const LARGE_MODULES = {
  protocol: "etcd/proto/etcd_pb",
  settings: "server/config/settings",
  store: "core/kv/store",
} as const;

type Modules = ReadonlySet<string>;
type Chunks = readonly (readonly [name: string, modules: Modules])[];

/** Rolldown divides the modules that are in none of these chunks by their importers. */
export function startChunks(root: string): CodeSplittingGroup {
  let chunks: Chunks | undefined;
  return {
    debugName: "start",
    name: (id, context) => {
      chunks ??= planChunks(root, context);
      return chunks.find(([, ids]) => ids.has(id))?.[0] ?? null;
    },
    includeDependenciesRecursively: false,
  };
}

/** A module belongs to the first chunk that lists it, so each chunk imports only earlier ones. */
function planChunks(root: string, context: ChunkingContext): Chunks {
  const idOf = (name: string): string => join(root, "src", `${name}.ts`);
  const loadedBy = (names: readonly string[]): Modules => withImports(context, names.map(idOf));
  const node = loadedBy([...SETTINGS, ...SERVE]);
  const inNode = (ids: Iterable<string>): Modules => new Set([...ids].filter((id) => node.has(id)));
  const client = loadedBy(["client/index"]);
  const parts = lazyParts(context, idOf("main"), new Set(SERVE.map(idOf)));
  const partsWithout = (...names: readonly string[]): string[] =>
    parts.filter((ids) => !names.some((name) => ids.has(idOf(name)))).flatMap((ids) => [...ids]);
  const { protocol, settings, store } = LARGE_MODULES;
  return [
    ["nodejs-version", loadedBy(LAUNCH.slice(0, 1))],
    ["launch", loadedBy(LAUNCH)],
    ["program", loadedBy(PROGRAM)],
    ["undici", inNode(client)],
    ["client", client],
    ["basics", inNode(partsWithout(protocol, settings, store))],
    ["state", inNode(partsWithout(protocol, settings))],
    ["settings", loadedBy(SETTINGS)],
    ["offline", inNode(partsWithout(protocol))],
    ["etcd-protocol", inNode(partsWithout())],
    ["serve", node],
  ];
}

/** The modules that each `import()` below `start` loads, except the imports of `skipped`. */
function lazyParts(context: ChunkingContext, start: string, skipped: Modules): Modules[] {
  const entries = new Set([start]);
  const parts: Modules[] = [];
  for (const entry of entries) {
    const part = withImports(context, [entry]);
    parts.push(part);
    const next = [...part].flatMap((id) => context.getModuleInfo(id)?.dynamicallyImportedIds ?? []);
    for (const id of next) if (!skipped.has(id)) entries.add(id);
  }
  return parts;
}

function withImports(context: ChunkingContext, roots: readonly string[]): Modules {
  const ids = new Set(roots);
  for (const id of ids) context.getModuleInfo(id)?.importedIds.forEach((each) => ids.add(each));
  return ids;
}
