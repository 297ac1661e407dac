/** Raft with the default timeouts and the real peer transport, on links of limited bandwidth. */
import { connect } from "node:net";
import type { buildConnector } from "undici";
import { initialConfiguration } from "../../../src/core/raft/membership.ts";
import type { Input, Message } from "../../../src/core/raft/message.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import {
  type HttpTransport,
  transportLimits,
} from "../../../src/net/peer/sending/http-transport.ts";
import type { PeerHandlers } from "../../../src/net/peer/wire/peer-calls.ts";
import type { Config } from "../../../src/server/config/config.ts";
import { raftOptions } from "../../../src/server/config/sizing.ts";
import { emptySavedState } from "../../core/raft/defaults.ts";
import { Prng } from "../../support/prng.ts";
import { type Link, NarrowNetwork } from "./narrow-network.ts";
import { identityOf, Lab, LONG_TIMEOUT_MS } from "./peers.ts";

export const TIMING = { heartbeatMs: 100, electionMs: 500 } as const;
/** The timeout that a follower gives a forwarded write. */
const FORWARD_TIMEOUT_MS = 4 * TIMING.electionMs;

const now = (): Millis => performance.now() as Millis;

/** undici's own connector uses a timer that the whole process shares. */
export const plainConnector: buildConnector.connector = ({ port }, done) => {
  const socket = connect({ port: Number(port), host: "127.0.0.1", noDelay: true });
  socket.once("connect", () => done(null, socket)).once("error", (error) => done(error, null));
};

/** A Raft node whose disk takes no time. */
export class Member {
  readonly id: NodeId;
  readonly raft: Raft;
  readonly transport: HttpTransport;
  /** The bytes of all commands that this member has seen committed. */
  committedBytes = 0;
  /** The bytes of snapshot chunks that it has received, with duplicates. */
  snapshotBytes = 0;
  /** How often its transport has reported lost messages. */
  losses = 0;
  /** If set, it receives entries, and acknowledges none. */
  hasHungDisk = false;
  /** A member that is down ignores all input. */
  isDown = false;

  constructor(id: NodeId, ids: readonly NodeId[], lab: Lab) {
    this.id = id;
    const bootstrap = initialConfiguration(new Map(ids.map((each) => [each, `http://${each}`])));
    const config = { ...TIMING, name: id, leaseDrift: null } as unknown as Config;
    const options = { ...raftOptions(config, bootstrap), leaseMs: 0, logBytesMax: 2 ** 30 };
    this.raft = new Raft({ ...options, random: new Prng(id) }, emptySavedState, now());
    const { transport, onUnreachable } = lab.transport({
      self: identityOf(id),
      limits: transportLimits(TIMING),
      connectorTo: () => plainConnector,
      readAt: (_name, { length }, done) => done(new Uint8Array(length)),
    });
    onUnreachable.mockImplementation((peer) => {
      this.losses += 1;
      queueMicrotask(() => this.step({ type: "unreachable", peer }));
    });
    this.transport = transport;
    setInterval(() => this.step({ type: "tick" }), TIMING.heartbeatMs);
  }

  get handlers(): Partial<PeerHandlers> {
    return {
      messages: (_sender, messages) => {
        for (const message of messages) this.step({ type: "message", message });
      },
      forward: (_sender, [command]) => {
        const position = this.propose(command);
        const { term, leader } = this.raft.core;
        if (typeof position === "string")
          return { type: "refused", reason: position, leader, term };
        return { type: "taken", term, positions: [position] };
      },
      snapshot: (_sender, { offset, data }) => {
        this.snapshotBytes += data.length;
        return { type: "want", offset: offset + data.length };
      },
    };
  }

  step(input: Input): void {
    if (this.isDown) return;
    this.raft.step(input, now());
    this.#drain();
  }

  propose(command: Uint8Array): ReturnType<Raft["propose"]> {
    const position = this.raft.propose([command], now());
    this.#drain();
    return position;
  }

  /** Resolves to the type of the leader's reply, or to the error. */
  forward(leader: Member, command: Uint8Array): Promise<string> {
    const call = this.transport.calls.forward(leader.id, [command], FORWARD_TIMEOUT_MS);
    return call.then(({ type }) => type, String);
  }

  #drain(): void {
    const { messages, messagesAfterPersist, write, committed } = this.raft.drain();
    const all: readonly Message[] = [
      ...messages,
      ...(this.hasHungDisk ? [] : messagesAfterPersist),
    ];
    for (const [to, batch] of Map.groupBy(all, (m) => m.to)) this.transport.send(to, batch);
    for (const { kind, data } of committed)
      if (kind === "command") this.committedBytes += data.length;
    if (write !== null) this.step({ type: "persisted", write: write.number });
  }
}

/** Returns the link that bytes cross from one member to another. Member 0 is the leader. */
export type Topology = (from: number, to: number) => Link;

export interface NarrowCluster extends AsyncDisposable {
  readonly network: NarrowNetwork;
  /** The first one is the leader. */
  readonly members: readonly Member[];
}

export async function startCluster(size: number, linkOf: Topology): Promise<NarrowCluster> {
  const lab = new Lab();
  const network = new NarrowNetwork(lab);
  const ids = Array.from({ length: size }, (_, at) => `n${at + 1}` as NodeId);
  const members = ids.map((id) => new Member(id, ids, lab));
  const ports: number[] = [];
  for (const member of members) {
    const onArriving = (peer: NodeId): void => member.step({ type: "arriving", peer });
    // The timeout of an idle socket runs on the real clock.
    const limits = { headersTimeoutMs: LONG_TIMEOUT_MS };
    const { id, handlers } = member;
    ports.push((await lab.server({ id, handlers, onArriving, limits })).port);
  }
  for (const [from, { transport }] of members.entries()) {
    const urls = new Map<NodeId, string>();
    for (const [to, id] of ids.entries()) {
      if (to === from) continue;
      urls.set(id, await network.route(ports[to], linkOf(from, to), linkOf(to, from)));
    }
    transport.setPeers(urls);
  }
  const [leader, ...followers] = members;
  for (const { raft } of followers) raft.core.electionTimer.reset(now(), 10_000);
  await network.run(10_000, () => members.every(({ raft }) => raft.core.leader === leader.id));
  await network.run(1_000);
  const dispose = async (): Promise<void> => {
    network[Symbol.dispose]();
    for (const member of members) member.isDown = true;
    await lab.close();
  };
  return { network, members, [Symbol.asyncDispose]: dispose };
}
