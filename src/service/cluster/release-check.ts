/** Admits only peers of this release and of the previous one. See wire/release.ts. */
import type { NodeId } from "../../core/raft/types.ts";
import type { Guard } from "../../lib/guard.ts";
import type { Sender } from "../../net/peer/wire/identity.ts";
import type { PeerRelease } from "../../net/peer/wire/release.ts";

export interface ReleaseCheckDeps {
  readonly guard: Pick<Guard, "reporter">;
  /** Asks a peer for its release. Resolves to null if there is no response. */
  readonly probe: (peer: NodeId) => Promise<PeerRelease | null>;
}

/** The result for one process of a peer. The peer may run another release after a restart. */
interface Probe extends Pick<Sender, "incarnation" | "start"> {
  release: PeerRelease | null;
}

export class ReleaseCheck {
  readonly #deps: ReleaseCheckDeps;
  readonly #probes = new Map<NodeId, Probe>();

  constructor(deps: ReleaseCheckDeps) {
    this.#deps = deps;
  }

  /** Returns null while the sender's release is unknown, and asks the sender in the background. */
  releaseOf({ from, incarnation, start, isCurrentRelease }: Sender): PeerRelease | null {
    if (isCurrentRelease) return "current";
    const known = this.#probes.get(from);
    if (known?.incarnation === incarnation && known.start === start) return known.release;
    const probe: Probe = { incarnation, start, release: null };
    this.#probes.set(from, probe);
    this.#run(from, probe).catch(this.#deps.guard.reporter("the check of another node"));
    return null;
  }

  async #run(peer: NodeId, probe: Probe): Promise<void> {
    probe.release = await this.#deps.probe(peer);
    // The next request of the sender starts another probe.
    if (probe.release === null && this.#probes.get(peer) === probe) this.#probes.delete(peer);
  }
}
