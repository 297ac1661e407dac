/** Who this node is, as it tells the others. That changes when it loses its log. */
import type { Profile } from "../raft/types.ts";
import { truncatedProfile } from "../raft/profile.ts";
import { randomBytes } from "node:crypto";
import { FORMAT } from "../kv/format.ts";
import { type NodeIdentity, writeIdentity } from "../node/identity.ts";
import { memberOf } from "../raft/membership.ts";
import type { Configuration, NodeId } from "../raft/types.ts";
import type { Disk } from "../storage/disk.ts";
import type { Config } from "../config/config.ts";
import { addressText } from "../config/values.ts";

/** The default of --initial-advertise-peer-urls. */
const ETCD_PEER_URL = "http://localhost:2380";

/** A random name for a data directory, so that the loss of one is noticed. */
export function newIncarnation(): string {
  return randomBytes(12).toString("hex");
}

/**
 * The peer URL that this node tells the others. In etcd only an operator changes that of a member,
 * and the flag may be left as it was at the first start, or be left out. Another value means that
 * the node has moved, which its own log may not know yet.
 */
export function ownPeerUrl(
  self: Pick<NodeIdentity, "id" | "bootstrap">,
  configuration: Configuration,
  { keepsRecordedPeerUrl, peerUrl, peerListen }: Config,
): string {
  const [first, now] = [self.bootstrap, configuration].map((each) => memberOf(each, self.id));
  // The log of a node that has just joined may name an earlier member of the same name.
  if (!keepsRecordedPeerUrl || now === undefined || now.epoch !== first?.epoch) return peerUrl;
  const isServed = peerListen.some((at) => peerUrl.endsWith(`//${addressText(at)}`));
  const isLeftOver = peerUrl === ETCD_PEER_URL || (peerUrl === first.peerUrl && !isServed);
  return isLeftOver ? now.peerUrl : peerUrl;
}

interface Change {
  readonly part: Partial<Pick<NodeIdentity, "incarnation" | "since" | "voters">>;
  readonly done: () => void;
}

/** The current identity, always up to date for all that hold this object. */
export class LocalIdentity implements NodeIdentity {
  /** Where other nodes reach this one. */
  peerUrl: string;
  /** The number of this start. 0: the log is not open yet. */
  start = 0;
  readonly format = FORMAT;
  #identity: NodeIdentity;
  /** They are written one after the other. The first one is being written. */
  readonly #changes: Change[] = [];

  constructor(identity: NodeIdentity, peerUrl: string) {
    this.#identity = identity;
    this.peerUrl = peerUrl;
  }

  get cluster(): string {
    return this.#identity.cluster;
  }

  get id(): NodeId {
    return this.#identity.id;
  }

  get incarnation(): string {
    return this.#identity.incarnation;
  }

  get joined(): boolean {
    return this.#identity.joined;
  }

  get since(): number | null {
    return this.#identity.since;
  }

  /** The entry that made this node a member. 0: it is a founder. */
  get epoch(): number {
    return memberOf(this.#identity.bootstrap, this.id)?.epoch ?? 0;
  }

  get bootstrap(): Configuration {
    return this.#identity.bootstrap;
  }

  get voters(): number {
    return this.#identity.voters;
  }

  /** A copy that does not change. */
  get identity(): NodeIdentity {
    return this.#identity;
  }

  /** Takes over an identity that is on disk. */
  become(identity: NodeIdentity): void {
    this.#identity = identity;
  }

  /** Writes the change to disk, takes it over, and calls `done`. */
  change(disk: Disk, part: Change["part"], done: () => void = () => {}): void {
    this.#changes.push({ part, done });
    if (this.#changes.length === 1) this.#write(disk);
  }

  #write(disk: Disk): void {
    const change = this.#changes[0];
    if (change === undefined) return;
    const identity = { ...this.#identity, ...change.part };
    writeIdentity(disk, identity, () => {
      this.become(identity);
      this.#changes.shift();
      change.done();
      this.#write(disk);
    });
  }
}

/** What the settings say. The id of the member comes from the cluster. */
export function profileOf({ etcdName, name, peerUrls, clientUrls }: Config): Profile {
  return truncatedProfile({ name: etcdName ?? name, peerUrls, clientUrls });
}
