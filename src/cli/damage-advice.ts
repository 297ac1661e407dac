/** Tells the operator of a node that refuses its damaged data what to do next. */
import { resolve } from "node:path";
import { ReadOnlyNodeDisk } from "../core/storage/node-disk.ts";
import { nodeDirectoryOf } from "../server/bootstrap/directory/data-directory.ts";
import type { Config } from "../server/config/config.ts";
import { rebuildAdvice, survivorIn } from "../server/bootstrap/survivor.ts";
import { quote } from "./undo/command-line.ts";

export function damageAdvice(config: Config): string {
  const { dataDir } = config;
  const survivor = survivorIn(new ReadOnlyNodeDisk(nodeDirectoryOf(dataDir)), config);
  const rebuild = rebuildAdvice(survivor, dataDir);
  if (rebuild !== null) return `${rebuild}. If no other member has intact data, restore a backup`;
  return (
    "No other voter has the data, and nothing was changed. Restore a backup into another " +
    "directory, or keep what precedes the damage with: quorate recover " +
    `--name ${survivor.identity.id} --data-dir ${quote(resolve(dataDir))} --i-accept-data-loss`
  );
}
