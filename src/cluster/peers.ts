/** In-memory state about the other nodes: their addresses, and the time of their last request. */
import { isPeerUrl } from "../lib/node-url.ts";
import type { Configuration, NodeId } from "../raft/types.ts";
import type { Sender } from "../transport/identity.ts";

/** The limit on stored addresses of nodes that are not known as members. */
const STRANGERS_MAX = 16;
/** The limit on alternative addresses for an unreachable member. */
const CANDIDATES_MAX = 4;

/** Sends a hello call to a node. Resolves to null if the node does not respond. */
type Hello = (id: NodeId) => Promise<{ readonly clientUrl: string } | null>;
type Process = Pick<Sender, "from" | "incarnation" | "start">;

class Peer {
  readonly id: NodeId;
  /** Its peer URL in the configuration; null if it is not a member. */
  configured: string | null = null;
  /** The peer URL that the node advertised, if it differs from the configured one. */
  sent: string | null = null;
  /** Peer URLs to try until the member sends a request. The first one is in use. */
  candidates: readonly string[] = [];
  /** The index of the latest known entry that added a member with this name. */
  epoch: number | null = null;
  clientUrl: string | null = null;
  isAsked = false;
  /** Whether it responded to the last hello call; null before the first call. */
  answers: boolean | null = null;
  /** The last process that sent a request, and when another process with this name last did. */
  heard: { readonly process: string; readonly at: number; readonly otherAt: number | null } | null =
    null;

  constructor(id: NodeId) {
    this.id = id;
  }

  /** The peer URL in use. */
  get url(): string | null {
    return this.candidates[0] ?? this.sent ?? this.configured;
  }

  noteEpoch(epoch: number): void {
    this.epoch = Math.max(epoch, this.epoch ?? 0);
  }
}

export class Peers {
  readonly #self: NodeId;
  readonly #onUrls: (urls: ReadonlyMap<NodeId, string>) => void;
  readonly #hello: Hello;
  /** Ordered by last address change, oldest first. */
  readonly #peers = new Map<NodeId, Peer>();
  #listensSince = performance.now();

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
    return this.members.flatMap(({ id, sent }) => (sent === null ? [] : { id, peerUrl: sent }));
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
  follow({ members }: Configuration, committed: Configuration): void {
    const others = [...committed.members, ...members].filter(({ id }) => id !== this.#self);
    const urls = new Map(others.map(({ id, peerUrl }) => [id, peerUrl]));
    for (const { id, epoch } of others) this.#of(id).noteEpoch(epoch);
    for (const peer of this.#peers.values()) {
      const url = urls.get(peer.id) ?? null;
      if (url === peer.configured) continue;
      peer.configured = url;
      peer.candidates = [];
      if (url !== null) peer.sent = null;
    }
    this.#tell();
  }

  /** Records the address that a node advertised. The configuration may not have it yet. */
  meet({ from, epoch, peerUrl }: Pick<Sender, "from" | "epoch" | "peerUrl">): void {
    if (from === this.#self) return;
    const peer = this.#of(from);
    peer.noteEpoch(epoch);
    if (peer.url === peerUrl && peer.candidates.length === 0) return;
    peer.candidates = [];
    peer.sent = peerUrl === peer.configured ? null : peerUrl;
    this.#peers.delete(from);
    this.#peers.set(from, peer);
    const strangers = [...this.#peers.values()].filter(
      (each) => each.configured === null && each.sent,
    );
    if (strangers.length > STRANGERS_MAX && strangers[0]) strangers[0].sent = null;
    this.#tell();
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
  missed(id: NodeId): void {
    const [tried, ...others] = this.#of(id).candidates;
    if (tried !== undefined) this.#try(id, [...others, tried]);
  }

  /** Drops the current address, because a different node responded there. Keeps a sole address. */
  mistook(id: NodeId): void {
    const [, ...others] = this.#of(id).candidates;
    if (others.length > 0) this.#try(id, others);
  }

  /** Fetches the node's client URL. */
  async ask(id: NodeId): Promise<void> {
    const peer = this.#of(id);
    if (peer.isAsked) return;
    peer.isAsked = true;
    const reply = await this.#hello(id);
    peer.isAsked = false;
    peer.answers = reply !== null;
    if (reply === null) this.missed(id);
    else peer.clientUrl = reply.clientUrl;
  }

  /** Records that this node's peer port is now open. */
  listen(): void {
    this.#listensSince = performance.now();
  }

  /** Records an accepted request from this process. */
  note(sender: Process): void {
    const peer = this.#of(sender.from);
    const process = nameOf(sender);
    const { heard } = peer;
    const isOther = heard !== null && heard.process !== process;
    const otherAt = isOther ? heard.at : (heard?.otherAt ?? null);
    peer.heard = { process, at: performance.now(), otherAt };
  }

  /**
   * Whole milliseconds since the last request from any other process with this name. Time before
   * this node's peer port opened does not count, because requests could have been missed.
   */
  silentMs(sender: Process): number {
    const heard = this.get(sender.from)?.heard;
    const at = heard?.process === nameOf(sender) ? heard.otherAt : heard?.at;
    return Math.floor(performance.now() - (at ?? this.#listensSince));
  }

  #of(id: NodeId): Peer {
    const peer = this.#peers.get(id) ?? new Peer(id);
    this.#peers.set(id, peer);
    return peer;
  }

  #try(id: NodeId, candidates: readonly string[]): void {
    this.#of(id).candidates = candidates;
    this.#tell();
  }

  #tell(): void {
    const urls = this.all.flatMap(({ id, url }) => (url === null ? [] : [[id, url] as const]));
    this.#onUrls(new Map(urls));
  }
}

/** Prefers the start count, as the incarnation can change at run time. Old versions send 0. */
function nameOf({ incarnation, start }: Process): string {
  return start === 0 ? incarnation : `start ${start}`;
}
