/** Keeps a first start that cannot listen from leaving a `member/`, as etcd does. */
import { existsSync } from "node:fs";
import type { Config } from "../config/config.ts";
import { memberPathsOf } from "./directory/member-directory.ts";
import { reserveAddresses } from "./listen.ts";

/**
 * A start script would take that directory for a member's data, and let the founder join a cluster
 * that does not exist. Rejects with OperatorError.
 */
export async function checkPortsOfNewMember(config: Config): Promise<void> {
  if (!config.convertsEtcdData || existsSync(memberPathsOf(config.dataDir).member)) return;
  const listeners = [
    ["--client-listen", config.clientListen],
    ["--metrics-listen", config.metricsListen],
    ["--peer-listen", config.peerListen],
  ] as const;
  for (const [flag, addresses] of listeners) {
    for (const address of addresses) {
      // The directory of a socket may not exist yet.
      if ("path" in address) continue;
      const release = await reserveAddresses([address], flag);
      await release();
    }
  }
}
