/** In-memory state about the other nodes: their addresses, and the time of their last request. */
import { isPeerUrl } from "../../lib/url.nodejs.ts";
import type { Configuration, NodeId } from "../../core/raft/types.ts";
import type { Sender } from "../../net/peer/wire/identity.ts";

/** The limit on stored addresses of nodes that are not known as members. */
const NON_MEMBERS_MAX = 16;
/** The limit on alternative addresses for an unreachable member. */
const CANDIDATES_MAX = 4;

/** Sends a hello call to a node. Resolves to null if the node does not respond. */
type Hello = (id: NodeId) => Promise<{ readonly clientUrl: string } | null>;
type Process = Pick<Sender, "from" | "incarnation" | "start">;

class Peer {
  readonly id: NodeId;
  /** The node's peer URL in the configuration, or null if it is not a member. */
  configured: string | null = null;
  /** The peer URL that the node advertised, if it differs from the configured one. */
  advertised: string | null = null;
  /** Peer URLs to try until the member sends a request. The first one is in use. */
  candidates: readonly string[] = [];
  /** The index of the latest known entry that added a member with this name. */
  epoch: number | null = null;
  clientUrl: string | null = null;
  isHelloInFlight = false;
  /** Whether it responded to the last hello call; null before the first call. */
  isResponding: boolean | null = null;
  /**
   * The process that sent the last request, and the last request time of any other process with
   * this name.
   */
  lastRequest: {
    readonly process: string;
    readonly at: number;
    readonly otherAt: number | null;
  } | null = null;

  constructor(id: NodeId) {
    this.id = id;
  }

  /** The peer URL in use. */
  get url(): string | null {
    return this.candidates[0] ?? this.advertised ?? this.configured;
  }

  recordEpoch(epoch: number): void {
    this.epoch = Math.max(epoch, this.epoch ?? 0);
  }
}

export class Peers {
  readonly #self: NodeId;
  readonly #onUrls: (urls: ReadonlyMap<NodeId, string>) => void;
  readonly #hello: Hello;
  /** Ordered by last address change, oldest first. */
  readonly #peers = new Map<NodeId, Peer>();
  #listeningSince = performance.now();

  /** `onUrls` receives the peer URLs of all other nodes whenever they may have changed. */
  constructor(self: NodeId, onUrls: (urls: ReadonlyMap<NodeId, string>) => void, hello: Hello) {
    this.#self = self;
    this.#onUrls = onUrls;
    this.#hello = hello;
  }

  get all(): readonly Readonly<Peer>[] {
    return [...this.#peers.values()];
  }

  /** The other members. */
  get members(): readonly Readonly<Peer>[] {
    return this.all.filter(({ configured }) => configured !== null);
  }

  /** The members whose advertised address differs from the configured one. */
  get moved(): readonly { readonly id: NodeId; readonly peerUrl: string }[] {
    return this.members.flatMap(({ id, advertised }) =>
      advertised === null ? [] : { id, peerUrl: advertised },
    );
  }

  get(id: NodeId): Readonly<Peer> | null {
    return this.#peers.get(id) ?? null;
  }

  /** The member's configured and suggested URLs. Excludes the URL that the member advertised. */
  urlsOf(id: NodeId): readonly string[] {
    const { configured = null, candidates = [] } = this.#peers.get(id) ?? {};
    return configured === null ? [] : [configured, ...candidates];
  }

  /**
   * Must be called when the configuration has changed or was committed. A new address there
   * replaces the known one. Members of the `committed` configuration count too: a leader that
   * removes itself leads until the change is committed (section 6 of the Raft paper).
   */
  applyConfiguration({ members }: Configuration, committed: Configuration): void {
    const others = [...committed.members, ...members].filter(({ id }) => id !== this.#self);
    const urls = new Map(others.map(({ id, peerUrl }) => [id, peerUrl]));
    for (const { id, epoch } of others) this.#getOrCreate(id).recordEpoch(epoch);
    for (const peer of this.#peers.values()) {
      const url = urls.get(peer.id) ?? null;
      if (url === peer.configured) continue;
      peer.configured = url;
      peer.candidates = [];
      if (url !== null) peer.advertised = null;
    }
    this.#publishUrls();
  }

  /** Records the address that a node advertised. The configuration may not have it yet. */
  recordAddress({ from, epoch, peerUrl }: Pick<Sender, "from" | "epoch" | "peerUrl">): void {
    if (from === this.#self) return;
    const peer = this.#getOrCreate(from);
    peer.recordEpoch(epoch);
    if (peer.url === peerUrl && peer.candidates.length === 0) return;
    peer.candidates = [];
    peer.advertised = peerUrl === peer.configured ? null : peerUrl;
    this.#peers.delete(from);
    this.#peers.set(from, peer);
    const nonMembers = [...this.#peers.values()].filter(
      (each) => each.configured === null && each.advertised,
    );
    if (nonMembers.length > NON_MEMBERS_MAX && nonMembers[0]) nonMembers[0].advertised = null;
    this.#publishUrls();
  }

  /**
   * Records an address that the operator or another node gave for a member. It may be outdated, so
   * all addresses are tried in turn until the member sends a request or the configuration changes.
   */
  suggest(id: NodeId, peerUrl: string): void {
    const peer = this.#peers.get(id);
    if (!peer?.url || peer.configured === null || !isPeerUrl(peerUrl)) return;
    const known = peer.candidates.length > 0 ? peer.candidates : [peer.url];
    if (known.includes(peerUrl)) return;
    peer.candidates = [...known.slice(0, CANDIDATES_MAX - 1), peerUrl];
  }

  /**
   * Moves on to the next candidate address, because the node did not respond at the current one.
   */
  tryNextAddress(id: NodeId): void {
    const [tried, ...others] = this.#getOrCreate(id).candidates;
    if (tried !== undefined) this.#setCandidates(id, [...others, tried]);
  }

  /**
   * Drops the current address, because a different node responded there, unless it is the only one.
   */
  dropAddress(id: NodeId): void {
    const [, ...others] = this.#getOrCreate(id).candidates;
    if (others.length > 0) this.#setCandidates(id, others);
  }

  /** Records whether the node responds, which ranks it for backups, and its client URL. */
  async probeLiveness(id: NodeId): Promise<void> {
    const peer = this.#getOrCreate(id);
    if (peer.isHelloInFlight) return;
    peer.isHelloInFlight = true;
    const reply = await this.#hello(id);
    peer.isHelloInFlight = false;
    peer.isResponding = reply !== null;
    if (reply === null) this.tryNextAddress(id);
    else peer.clientUrl = reply.clientUrl;
  }

  /** Records that this node's peer port is now open. */
  listen(): void {
    this.#listeningSince = performance.now();
  }

  /** Records an accepted request from this process. */
  recordRequest(sender: Process): void {
    const peer = this.#getOrCreate(sender.from);
    const process = processIdOf(sender);
    const { lastRequest } = peer;
    const isOther = lastRequest !== null && lastRequest.process !== process;
    const otherAt = isOther ? lastRequest.at : (lastRequest?.otherAt ?? null);
    peer.lastRequest = { process, at: performance.now(), otherAt };
  }

  /**
   * Whole milliseconds since the last request from any other process with this name. Time before
   * this node's peer port opened does not count, because requests could have been missed.
   */
  silentMs(sender: Process): number {
    const lastRequest = this.get(sender.from)?.lastRequest;
    const at = lastRequest?.process === processIdOf(sender) ? lastRequest.otherAt : lastRequest?.at;
    return Math.floor(performance.now() - (at ?? this.#listeningSince));
  }

  #getOrCreate(id: NodeId): Peer {
    const peer = this.#peers.get(id) ?? new Peer(id);
    this.#peers.set(id, peer);
    return peer;
  }

  #setCandidates(id: NodeId, candidates: readonly string[]): void {
    this.#getOrCreate(id).candidates = candidates;
    this.#publishUrls();
  }

  #publishUrls(): void {
    const urls = this.all.flatMap(({ id, url }) => (url === null ? [] : [[id, url] as const]));
    this.#onUrls(new Map(urls));
  }
}

/**
 * Identifies the sender's process by its start number, because the incarnation can change while it
 * runs. A node without a log sends a start number of 0, so its incarnation is used.
 */
function processIdOf({ incarnation, start }: Process): string {
  return start === 0 ? incarnation : `start ${start}`;
}
