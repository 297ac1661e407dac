/** Keeps a first start that cannot listen from leaving a `member/`, as etcd does. */
import { existsSync } from "node:fs";
import type { Config } from "../config/config.ts";
import { memberPathsOf } from "./directory/member-directory.ts";
import { reserveAddresses } from "./listen.ts";

/**
 * That directory would record the founders' addresses, which the operator may have to change. A
 * start script would also take it for a member's data. Rejects with OperatorError.
 */
export async function checkPortsOfNewMember(config: Config): Promise<void> {
  if (!config.convertsEtcdData || existsSync(memberPathsOf(config.dataDir).snap)) return;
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
