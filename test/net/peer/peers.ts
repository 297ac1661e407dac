/** Real peer servers and transports on loopback, and raw TCP servers that misbehave. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import type { FastifyInstance } from "fastify";
import { vi } from "vitest";
import type { Random } from "../../../src/lib/random.ts";
import type { Listener } from "../../../src/net/listener/listener.ts";
import { Prng } from "../../support/prng.ts";
import type { Message } from "../../../src/core/raft/message.ts";
import type { Index, NodeId, Term } from "../../../src/core/raft/types.ts";
import {
  HttpTransport,
  type TransportLimits,
  type TransportOptions,
  transportLimits,
} from "../../../src/net/peer/sending/http-transport.ts";
import type { Admission, Identity } from "../../../src/net/peer/wire/identity.ts";
import {
  createPeerServer,
  type PeerServerLimits,
  peerServerLimits,
} from "../../../src/net/peer/serving/peer-server.ts";
import type { PeerHandlers } from "../../../src/net/peer/wire/peer-calls.ts";
import type { RequestLayer } from "../../../src/net/request/scope.ts";
import { testLayer } from "../request/layer.ts";
import { freePorts } from "../../support/ports.ts";
import { n1, n2 } from "./arbitrary.ts";
import about from "../../../package.json" with { type: "json" };
import { REPORT } from "./report-example.ts";

/** A timeout that must not expire, however long the machine stalls. */
export const LONG_TIMEOUT_MS = 60_000;

export function identityOf(id: NodeId): Identity {
  const peerUrl = "http://127.0.0.1:1";
  return { cluster: "c1", id, incarnation: `${id}-first`, since: 0, start: 0, epoch: 0, peerUrl };
}

/** The identity headers of a request from n1 to n2. */
export const IDENTITY_LINES = [
  "quorate-protocol: 1",
  `quorate-release: ${about.version}`,
  "quorate-cluster: c1",
  "quorate-from: n1",
  "quorate-to: n2",
  "quorate-incarnation: n1-first",
  "quorate-since: 0",
  "quorate-start: 0",
  "quorate-life: 0",
  "quorate-peer-url: http://127.0.0.1:1",
];

export interface RunningServer {
  readonly app: FastifyInstance;
  readonly listener: Listener;
  readonly self: Identity;
  readonly url: string;
  readonly port: number;
  readonly received: Message[];
  /** The proposals of the `forward` calls. */
  readonly forwarded: Uint8Array[];
  /** The foreign clusters whose nodes addressed this node as their member. */
  readonly mistaken: readonly string[];
  /** How many POSTs arrived. */
  posts: number;
}

export interface RawServer {
  readonly url: string;
  readonly port: number;
  readonly sockets: Socket[];
}

interface ServerPlan {
  readonly id?: NodeId;
  readonly port?: number;
  readonly self?: Partial<Identity>;
  readonly admission?: Partial<Admission>;
  readonly requests?: RequestLayer;
  readonly handlers?: Partial<PeerHandlers>;
  readonly limits?: Partial<PeerServerLimits>;
  readonly onArriving?: (from: NodeId) => void;
}

interface TransportPlan {
  readonly self?: Identity;
  readonly limits?: Partial<TransportLimits>;
  readonly readAt?: TransportOptions["readAt"];
  readonly random?: Random;
  readonly connectorTo?: TransportOptions["connectorTo"];
}

/** Starts servers and transports, and closes them when the test ends. */
export class Lab {
  readonly #closers: (() => Promise<unknown>)[] = [];

  /** Starts a peer server, by default for n2. */
  async server(plan: ServerPlan = {}): Promise<RunningServer> {
    const received: Message[] = [];
    const forwarded = [];
    const mistaken: string[] = [];
    const self = { ...identityOf(plan.id ?? n2), ...plan.self };
    const { app, listener } = createPeerServer({
      format: 2,
      self,
      admission: { admit: () => "yes", ...plan.admission },
      handlers: { ...defaultHandlers(received, forwarded), ...plan.handlers },
      onForeignCluster: ({ foreign }) => mistaken.push(foreign),
      requests: plan.requests ?? testLayer(),
      onReceived: () => {},
      onArriving: plan.onArriving ?? (() => {}),
      urlsOf: () => [],
      limits: { ...peerServerLimits(500), ...plan.limits },
    });
    this.#closers.push(() => app.close());
    const port = await listener.listen({ host: "127.0.0.1", port: plan.port ?? 0 });
    const url = `http://127.0.0.1:${port}`;
    const recorded = { received, forwarded, mistaken, posts: 0 };
    const running: RunningServer = { app, listener, self, url, port, ...recorded };
    app.server.on("request", () => {
      running.posts += 1;
    });
    return running;
  }

  /** A raw TCP server that passes each connection to `onConnection`. */
  async raw(onConnection: (socket: Socket) => void, port = 0): Promise<RawServer> {
    const sockets: Socket[] = [];
    const server = createServer((socket) => {
      sockets.push(socket);
      socket.on("error", () => socket.destroy());
      onConnection(socket);
    });
    server.listen(port, "127.0.0.1");
    await once(server, "listening");
    this.#closers.push(() => closeRaw(server, sockets));
    const address = server.address() as AddressInfo;
    return { url: `http://127.0.0.1:${address.port}`, port: address.port, sockets };
  }

  /** The URL of a proxy to the server that adds this delay in each direction. */
  async distant({ port }: RunningServer, oneWayMs: number): Promise<string> {
    const { url } = await this.raw((near) => {
      const far = connect(port, "127.0.0.1");
      for (const [from, to] of [
        [near, far],
        [far, near],
      ] as const) {
        from.on("data", (bytes) => setTimeout(() => to.write(bytes), oneWayMs));
        from.on("close", () => to.destroy());
        from.on("error", () => from.destroy());
      }
    });
    return url;
  }

  /** A connection on which nothing has been sent yet. */
  connect({ port }: RunningServer): Socket {
    const socket = connect(port, "127.0.0.1");
    socket.on("error", () => socket.destroy());
    this.#closers.push(async () => socket.destroy());
    return socket;
  }

  /** A server that reads everything and never responds. */
  hung(port = 0): Promise<RawServer> {
    return this.raw((socket) => socket.resume(), port);
  }

  /** A URL with no listener. */
  async deadUrl(): Promise<string> {
    const [port] = await freePorts(1);
    return `http://127.0.0.1:${port}`;
  }

  /** The transport of n1. */
  transport(plan: TransportPlan = {}) {
    const onUnreachable = vi.fn<(peer: NodeId) => void>();
    const onDisconnected = vi.fn<(peer: NodeId) => void>();
    const onRefused = vi.fn<TransportOptions["onRefused"]>();
    const onSnapshotProblem = vi.fn<(problem: string) => void>();
    const transport = new HttpTransport({
      onSnapshotProblem,
      self: plan.self ?? identityOf(n1),
      limits: {
        ...transportLimits({ heartbeatMs: LONG_TIMEOUT_MS / 10, electionMs: 500 }),
        backoffMinMs: 2,
        backoffMaxMs: 20,
        ...plan.limits,
      },
      random: plan.random ?? new Prng("transport"),
      readAt: plan.readAt ?? (() => expectNoRead()),
      connectorTo: plan.connectorTo,
      epochOf: () => null,
      onUnreachable,
      onDisconnected,
      onRefused,
    });
    this.#closers.push(() => transport.close());
    return { transport, onUnreachable, onDisconnected, onRefused, onSnapshotProblem };
  }

  async close(): Promise<void> {
    for (const close of this.#closers.splice(0).reverse()) await close();
  }
}

function defaultHandlers(received: Message[], forwarded): PeerHandlers {
  const term = 7 as Term;
  return {
    messages: (_sender, messages) => {
      received.push(...messages);
    },
    forward: (_from, proposals) => {
      forwarded.push(...proposals);
      const positions = proposals.map((_, i) => ({ index: (10 + i) as Index, term }));
      return Promise.resolve({ type: "taken", term, positions });
    },
    readIndex: () =>
      Promise.resolve({ type: "confirmed", term, index: 12 as Index, byLease: false }),
    hello: () => {
      const about = { name: n2, clientUrl: "http://127.0.0.1:4002" };
      return Promise.resolve({ ...about, fresh: true, knowsAnother: false, silentMs: null });
    },
    snapshot: () => Promise.resolve({ type: "refused", reason: "not_wanted" }),
    vouch: (_sender, { incarnation }) => incarnation === "n2-first",
    members: () => Promise.resolve({ type: "changed", result: { index: 13 as Index, term } }),
    digest: () => Promise.resolve({ chain: "00000000000000ff", page: null, capacity: null }),
    join: () => ({ type: "later", why: "it is a test" }),
    report: () => REPORT,
    swap: () => new Uint8Array(),
    catchUp: () => Promise.resolve(true),
    lateWrites: () => true,
    traffic: () => [],
    commitIndex: () => 0,
    renew: (_sender, renewals) => renewals.map(() => ({ type: "again" })),
    origin: () => ({ type: "foreign" }),
  };
}

function expectNoRead(): never {
  throw new Error("unexpected read");
}

async function closeRaw(server: Server, sockets: readonly Socket[]): Promise<void> {
  for (const socket of sockets) socket.destroy();
  if (!server.listening) return;
  server.close();
  await once(server, "close");
}
