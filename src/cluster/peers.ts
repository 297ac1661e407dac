/** What this node knows about the other nodes, in memory: addresses, and who spoke when. */
import { isPeerUrl } from "../lib/node-url.ts";
import type { Configuration, NodeId } from "../raft/types.ts";
import type { Sender } from "../transport/identity.ts";

/** Limits the addresses of nodes that are no members, as far as this node knows. */
const STRANGERS_MAX = 16;
/** Limits the addresses to try for a member that does not answer. */
const CANDIDATES_MAX = 4;

/** Asks a node who it is. Resolves to null if it does not answer. */
type Hello = (id: NodeId) => Promise<{ readonly clientUrl: string } | null>;
type Process = Pick<Sender, "from" | "incarnation" | "start">;

class Peer {
  readonly id: NodeId;
  /** Its peer URL in the configuration. Null: it is no member. */
  configured: string | null = null;
  /** The peer URL that the node itself has sent, if the configuration has another one. */
  sent: string | null = null;
  /** Peer URLs to try for a member that has not spoken yet. The first one is in use. */
  candidates: readonly string[] = [];
  /** The newest known entry that made a node of this name a member. */
  epoch: number | null = null;
  clientUrl: string | null = null;
  isAsked = false;
  /** Whether it has answered the last question. Null: it was not asked yet. */
  answers: boolean | null = null;
  /** The last process that spoke, and when another process of this name last spoke. */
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
  /** The node that has changed its address last is at the end. */
  readonly #peers = new Map<NodeId, Peer>();
  #listensSince = performance.now();

  /** `onUrls` gets the peer URLs of all other nodes, whenever they may have changed. */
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

  /** The new addresses of members that have another one in the configuration. */
  get moved(): readonly { readonly id: NodeId; readonly peerUrl: string }[] {
    return this.members.flatMap(({ id, sent }) => (sent === null ? [] : { id, peerUrl: sent }));
  }

  get(id: NodeId): Readonly<Peer> | null {
    return this.#peers.get(id) ?? null;
  }

  /** Where the member may be, as the cluster and the operator say, but not the node itself. */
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

  /** The node itself has sent its address. The configuration may not have it yet. */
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
   * The operator or another node says that a member has this address. That can be out of date, so
   * all addresses are tried in turn, until the member itself speaks or the configuration changes.
   */
  suggest(id: NodeId, peerUrl: string): void {
    const peer = this.#peers.get(id);
    if (!peer?.url || peer.configured === null || !isPeerUrl(peerUrl)) return;
    const known = peer.candidates.length > 0 ? peer.candidates : [peer.url];
    if (known.includes(peerUrl)) return;
    peer.candidates = [...known.slice(0, CANDIDATES_MAX - 1), peerUrl];
  }

  /** The node did not answer at its address. The next one is tried, if there is another. */
  missed(id: NodeId): void {
    const [tried, ...others] = this.#of(id).candidates;
    if (tried !== undefined) this.#try(id, [...others, tried]);
  }

  /** Another node has answered at its address, which is not used again if there is another. */
  mistook(id: NodeId): void {
    const [, ...others] = this.#of(id).candidates;
    if (others.length > 0) this.#try(id, others);
  }

  /** Asks the node for its client URL. */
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

  /** Other nodes can reach this one from now on. */
  listen(): void {
    this.#listensSince = performance.now();
  }

  /** A request of this process was accepted. */
  note(sender: Process): void {
    const peer = this.#of(sender.from);
    const process = nameOf(sender);
    const { heard } = peer;
    const isOther = heard !== null && heard.process !== process;
    const otherAt = isOther ? heard.at : (heard?.otherAt ?? null);
    peer.heard = { process, at: performance.now(), otherAt };
  }

  /**
   * For how many whole milliseconds all other processes of this name have been silent. Before this
   * node listened, one may have spoken that it did not hear, so that time does not count.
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

/** The incarnation can change while a process runs. Older versions do not number their starts. */
function nameOf({ incarnation, start }: Process): string {
  return start === 0 ? incarnation : `start ${start}`;
}
