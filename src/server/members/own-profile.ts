/** Publishes the name and the URLs of this node in the configuration of the cluster. */
import { profileOf } from "../bootstrap/local-identity.ts";
import type { Jobs } from "../../lib/jobs.nodejs.ts";
import { isChangeApplied } from "../../core/raft/change.ts";
import { isJoint, memberOf } from "../../core/raft/membership.ts";
import { internalCall } from "../../net/request/call.ts";
import { ServiceError } from "../../net/request/errors.ts";
import type { KvService } from "../../service/kv-service.ts";
import type { Config } from "../config/config.ts";
import type { LocalIdentity } from "../bootstrap/local-identity.ts";

/** How often a node checks whether the configuration has its profile. */
const CHECK_INTERVAL_MS = 1_000;

interface Publisher {
  readonly self: Pick<LocalIdentity, "id" | "epoch">;
  readonly service: Pick<KvService, "members" | "whenCaughtUp" | "timeouts">;
}

export function publishProfile(
  { self, service }: Publisher,
  { config, jobs }: { readonly config: Config; readonly jobs: Jobs },
): void {
  const change = { type: "describe", id: self.id, profile: profileOf(config) } as const;
  const isDue = () => {
    const { configuration } = service.members.current();
    // A single-member cluster has no peers that need the profile.
    if (configuration.members.length === 1) return false;
    const member = memberOf(configuration, self.id);
    // Publish the profile after the peer URL, so that a new client URL implies a completed move.
    const isInPlace = config.keepsRecordedPeerUrl || member?.peerUrl === config.peerUrl;
    if (member?.epoch !== self.epoch || !isInPlace) return false;
    return !isJoint(configuration) && !isChangeApplied(configuration, change);
  };
  const job = jobs.every("the profile update", CHECK_INTERVAL_MS, async () => {
    if (!isDue()) return;
    try {
      await service.members.change([change], internalCall(service.timeouts.requestMs));
    } catch (error) {
      // The next run of the job retries.
      if (!(error instanceof ServiceError)) throw error;
    }
  });
  service.whenCaughtUp(job.run);
}
