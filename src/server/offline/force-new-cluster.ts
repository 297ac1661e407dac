/** etcd's `--force-new-cluster`, which recovery procedures use after the loss of a majority. */
import type { Config } from "../config/config.ts";
import type { Log } from "../../lib/log.ts";
import { recover } from "./recover.ts";

/** Makes this node the only member. Rejects with StorageError as `quorate recover` does. */
export async function forceNewCluster(config: Config, log: Log): Promise<void> {
  const { lastIndex } = await recover(config);
  log.warn(
    "--force-new-cluster: this node is the only member of a new cluster, with its log up to " +
      `entry ${lastIndex}. Remove the flag before the next start, and add the other members ` +
      "again with empty data directories",
  );
}
