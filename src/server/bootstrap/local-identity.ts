/** The identity that this node presents to its peers. It changes when the node loses its log. */
import type { Profile } from "../../core/raft/types.ts";
import { truncatedProfile } from "../../core/raft/profile.ts";
import { randomBytes } from "node:crypto";
import { FORMAT } from "../../core/kv/format.ts";
import { type NodeIdentity, writeIdentity } from "../../core/driver/identity.ts";
import { memberOf } from "../../core/raft/membership.ts";
import type { Configuration, NodeId } from "../../core/raft/types.ts";
import type { Disk } from "../../core/storage/disk.ts";
import type { Config } from "../config/config.ts";
import { formatAddress } from "../config/values.ts";

/** The default of --initial-advertise-peer-urls. */
const ETCD_PEER_URL = "http://localhost:2380";

/** Generates a random id for a data directory, so that peers notice when it is replaced. */
export function newIncarnation(): string {
  return randomBytes(12).toString("hex");
}

/**
 * The peer URL that this node advertises. In etcd, only an operator changes a member's peer URL, so
 * the flag may be omitted or still have its initial value. The recorded URL is then used. Any other
 * value means that the node has moved, even if its own log does not show that yet.
 */
export function ownPeerUrl(
  self: Pick<NodeIdentity, "id" | "bootstrap">,
  configuration: Configuration,
  { keepsRecordedPeerUrl, peerUrl, peerListen }: Config,
): string {
  const [first, now] = [self.bootstrap, configuration].map((each) => memberOf(each, self.id));
  // A newly joined node's log may still contain a previous member with the same name.
  if (!keepsRecordedPeerUrl || now === undefined || now.epoch !== first?.epoch) return peerUrl;
  const isServed = peerListen.some((at) => peerUrl.endsWith(`//${formatAddress(at)}`));
  const isLeftOver = peerUrl === ETCD_PEER_URL || (peerUrl === first.peerUrl && !isServed);
  return isLeftOver ? now.peerUrl : peerUrl;
}

interface Change {
  readonly part: Partial<Pick<NodeIdentity, "incarnation" | "since" | "voters" | "bootstrap">>;
  readonly done: () => void;
}

/** The current identity. All components share this object, and so see each change. */
export class LocalIdentity implements NodeIdentity {
  /** Where other nodes reach this one. */
  peerUrl: string;
  /** The sequence number of this start, or 0 until the log is open. */
  start = 0;
  readonly format = FORMAT;
  /** The source of `drawnId`, which is set when the log is open. */
  readDrawnId: () => string | null = () => null;
  #identity: NodeIdentity;
  /** Pending changes, written one at a time. The first is in flight. */
  readonly #changes: Change[] = [];

  constructor(identity: NodeIdentity, peerUrl: string) {
    this.#identity = identity;
    this.peerUrl = peerUrl;
  }

  get cluster(): string {
    return this.#identity.cluster;
  }

  get drawnId(): string | null {
    return this.readDrawnId();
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

  /** The index of the entry that added this member, or 0 for a founder. */
  get epoch(): number {
    return memberOf(this.#identity.bootstrap, this.id)?.epoch ?? 0;
  }

  get bootstrap(): Configuration {
    return this.#identity.bootstrap;
  }

  get voters(): number {
    return this.#identity.voters;
  }

  /** An immutable snapshot of the current identity. */
  get identity(): NodeIdentity {
    return this.#identity;
  }

  /** Switches to an identity that is already on disk. */
  setIdentity(identity: NodeIdentity): void {
    this.#identity = identity;
  }

  /** Writes the change to disk, applies it, and calls `done`. */
  change(disk: Disk, part: Change["part"], done: () => void = () => {}): void {
    this.#changes.push({ part, done });
    if (this.#changes.length === 1) this.#write(disk);
  }

  #write(disk: Disk): void {
    const change = this.#changes[0];
    if (change === undefined) return;
    const identity = { ...this.#identity, ...change.part };
    writeIdentity(disk, identity, () => {
      this.setIdentity(identity);
      this.#changes.shift();
      change.done();
      this.#write(disk);
    });
  }
}

/** The member profile from the settings. It has no member id, which the cluster assigns. */
export function profileOf({ etcdName, name, peerUrls, clientUrls }: Config): Profile {
  return truncatedProfile({ name: etcdName ?? name, peerUrls, clientUrls });
}
