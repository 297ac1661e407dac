/** A release embeds the running version of Node.js, which must therefore be the pinned one. */
import about from "../pinned-node/package.json" with { type: "json" };

/** Exits if `make install` has fallen back to another version. */
export function requirePinnedNode(): void {
  const pinned = about.devDependencies.node;
  if (process.versions.node === pinned) return;
  const remedy = "delete node_modules, and run make install";
  process.stderr.write(`a release needs Node.js v${pinned}, not ${process.version}: ${remedy}\n`);
  process.exit(1);
}
