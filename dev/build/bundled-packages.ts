/**
 * The packages that are bundled into the program. package.json lists them under `builtIn`, and
 * installs them as development dependencies: the installed program needs no other package.
 *
 * So that a vulnerability scanner can still find them, the container image and the npm package
 * describe each of them in the folder `bundled`.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import lock from "../../package-lock.json" with { type: "json" };
import about from "../../package.json" with { type: "json" };

export interface LockfileEntry {
  readonly version?: string;
  readonly license?: string;
  readonly dependencies?: object;
  readonly optionalDependencies?: object;
  readonly peerDependencies?: object;
  readonly peerDependenciesMeta?: object;
}

const locked: ReadonlyMap<string, LockfileEntry> = new Map(Object.entries(lock.packages));

/** The bundled packages and their transitive dependencies, by path, in lock file order. */
export function bundledPackages(): readonly (readonly [path: string, LockfileEntry])[] {
  const paths = new Set(about.builtIn.map((name) => resolved(name, "")));
  for (const path of paths) {
    const { dependencies, optionalDependencies, ...peers } = locked.get(path) ?? {};
    const required = Object.keys(peers.peerDependencies ?? {}).filter((name) => {
      return !(name in (peers.peerDependenciesMeta ?? {}));
    });
    const names = [...Object.keys({ ...dependencies, ...optionalDependencies }), ...required];
    for (const name of names) paths.add(resolved(name, path));
  }
  return [...locked].filter(([path]) => paths.has(path));
}

/** Optional packages of other platforms are not installed, and so not built in. */
export function installedPackages(): ReturnType<typeof bundledPackages> {
  return bundledPackages().filter(([path]) => existsSync(join(import.meta.dirname, "../..", path)));
}

export function packageNameFromPath(path: string): string {
  return path.replace(/^.*node_modules\//, "");
}

/** Resolves an import of the package at `from` to a path, as Node.js does. */
function resolved(name: string, from: string): string {
  const path = `${from === "" ? "" : `${from}/`}node_modules/${name}`;
  if (locked.has(path)) return path;
  if (from === "") throw new Error(`${name} is not in package-lock.json`);
  return resolved(name, from.slice(0, Math.max(0, from.lastIndexOf("/node_modules/"))));
}
