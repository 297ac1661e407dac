/** Groups the modules of a start into a few files, because Node.js pays for each file it loads. */
import { join } from "node:path";
import type { ChunkingContext, CodeSplittingGroup } from "rolldown";

const LAUNCH = ["client/nodejs-version", "server/process/launch", "server/process/compile-cache"];
const SERVE = [
  "server/insecure-ports",
  "server/process/lifetime",
  "server/process/log",
  "server/process/v8-flags",
  "server/serve",
];

/**
 * Each chunk imports only those before it. `program` has what every command loads, and `shared`
 * what both a node and the client need. Rolldown divides the other modules by their importers.
 * No chunk may contain main.ts: its top-level await would block the chunks that import it.
 */
export function startChunks(root: string): CodeSplittingGroup {
  let chunks: readonly (readonly [name: string, modules: ReadonlySet<string>])[] | undefined;
  const plan = (context: ChunkingContext): NonNullable<typeof chunks> => {
    const loadedBy = (names: readonly string[]): Set<string> => {
      const ids = new Set(names.map((name) => join(root, "src", `${name}.ts`)));
      for (const id of ids) context.getModuleInfo(id)?.importedIds.forEach((each) => ids.add(each));
      return ids;
    };
    const serve = loadedBy(SERVE);
    return [
      ["nodejs-version", loadedBy(LAUNCH.slice(0, 1))],
      ["launch", loadedBy(LAUNCH)],
      ["program", loadedBy(["cli/program"])],
      ["shared", new Set([...loadedBy(["client/index"])].filter((id) => serve.has(id)))],
      ["serve", serve],
    ];
  };
  return {
    debugName: "start",
    name: (id, context) => (chunks ??= plan(context)).find(([, ids]) => ids.has(id))?.[0] ?? null,
    includeDependenciesRecursively: false,
  };
}
