/** Groups the modules of a start into a few files, because Node.js pays for each file it loads. */
import { join } from "node:path";
import type { ChunkingContext, CodeSplittingGroup } from "rolldown";

const LAUNCH = ["client/nodejs-version", "server/process/launch", "server/process/compile-cache"];
/** What every command loads, and the small modules that the most frequent commands share. */
const PROGRAM = ["main", "cli/at-option", "cli/conditions", "cli/quick-exit"];
const SETTINGS = ["cli/commands/serve", "cli/commands/etcd"];
const SERVE = [
  "server/insecure-ports",
  "server/process/lifetime",
  "server/process/log",
  "server/process/v8-flags",
  "server/serve",
];

type Chunks = readonly (readonly [name: string, modules: ReadonlySet<string>])[];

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
  const withImports = (roots: readonly string[]): Set<string> => {
    const ids = new Set(roots);
    for (const id of ids) context.getModuleInfo(id)?.importedIds.forEach((each) => ids.add(each));
    return ids;
  };
  const loadedBy = (names: readonly string[]): Set<string> => withImports(names.map(idOf));
  const commands = context.getModuleInfo(idOf("cli/command-table"))?.dynamicallyImportedIds ?? [];
  const withoutSettings = commands.filter((id) => {
    return !withImports([id]).has(idOf("server/config/config"));
  });
  const node = loadedBy([...SETTINGS, ...SERVE]);
  const alsoInNode = (ids: Set<string>): Set<string> => {
    return new Set([...ids].filter((id) => node.has(id)));
  };
  const client = loadedBy(["client/index"]);
  return [
    ["nodejs-version", loadedBy(LAUNCH.slice(0, 1))],
    ["launch", loadedBy(LAUNCH)],
    ["program", loadedBy(PROGRAM)],
    ["node-and-client", alsoInNode(client)],
    ["node-and-commands", alsoInNode(withImports(withoutSettings))],
    ["client", client],
    ["settings", loadedBy(SETTINGS)],
    ["serve", node],
  ];
}
