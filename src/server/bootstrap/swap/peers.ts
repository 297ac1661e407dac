/** The peer port and the calls to other members during the swap from etcd. */
import type { Config } from "../../config/config.ts";
import type { NodeIdentity } from "../../../core/driver/identity.ts";
import type { Log } from "../../process/log.ts";
import type { NodeId } from "../../../core/raft/types.ts";
import type { RequestLayer } from "../../../net/request/scope.ts";
import type { Disk } from "../../../core/storage/disk.ts";
import type { Security } from "../../tls/security.ts";
import type { HttpTransport } from "../../../net/peer/sending/http-transport.ts";
import type { PeerHandlers } from "../../../net/peer/wire/peer-calls.ts";
import { asCallError, PeerCallError } from "../../../net/peer/sending/peer-link.ts";
import { createJoiningServer, type PeerServer } from "../../../net/peer/serving/peer-server.ts";
import { createBootstrapTransport } from "../bootstrap-transport.ts";
import { comparePositions } from "./agreement.ts";
import { configurationFromEtcd } from "./converted-membership.ts";
import { listen, attachTlsOptions } from "../listen.ts";
import { newIncarnation } from "../local-identity.ts";
import { STATE_FILE } from "./state.ts";
import {
  decodeStatus,
  etcdMembersOf,
  type SwapPlan,
  type MemberReport,
  type SwapStatus,
} from "./status.ts";

export interface SwapNetwork {
  readonly config: Pick<
    Config,
    "name" | "peerUrl" | "peerListen" | "initialCluster" | "heartbeatMs" | "electionMs"
  >;
  readonly log: Pick<Log, "info" | "warn">;
  readonly security: Pick<Security, "connectorTo" | "peerPort">;
  readonly requests: RequestLayer;
  /** Frees the addresses of --peer-listen. */
  readonly releasePeerPort: () => Promise<unknown>;
}

interface Local {
  readonly disk: Disk;
  readonly report: MemberReport;
  /** The identity from a conversion by version 0.2.0, if any: see unserved-conversion.ts. */
  readonly earlier: NodeIdentity | null;
  readonly handlers: Pick<PeerHandlers, "swap" | "snapshot">;
}

/** The timeout multiplier for calls, because a member that is converting data responds slowly. */
const CALL_TIMEOUT_FACTOR = 3;

/**
 * The connections to the other members during the swap. Incoming calls are not trusted: decisions
 * use only the responses to calls that this member makes to known peer URLs. An incoming call can
 * only push a file, whose hash must match such a response.
 */
export class SwapPeers {
  readonly #network: SwapNetwork;
  readonly #local: Local;
  readonly #server: PeerServer;
  readonly #transport: HttpTransport;
  /** The most recent membership that this member has seen. */
  #view: Pick<MemberReport, "last" | "members">;
  /** The node id and peer URL of each member, by etcd member id. */
  #nodes = new Map<string, { readonly id: NodeId; readonly peerUrl: string }>();
  #urls = new Map<NodeId, string>();
  readonly #sending = new Set<string>();

  constructor(local: Local, network: SwapNetwork) {
    const { disk, report, earlier, handlers } = local;
    this.#network = network;
    this.#local = local;
    this.#view = report;
    this.#route();
    const { id = network.config.name, peerUrl = network.config.peerUrl } =
      this.#nodes.get(report.memberId) ?? {};
    const self = { cluster: "unknown", id, incarnation: newIncarnation(), peerUrl, ...earlier };
    this.#server = createJoiningServer(
      self.incarnation,
      { electionMs: network.config.electionMs, requests: network.requests },
      handlers,
    );
    this.#transport = createBootstrapTransport(self, network, {
      readAt: (_name, range, done) => disk.readAt(STATE_FILE, range, done),
      onRefused: (_peer, code, text) => {
        if (code === "CERTIFICATE_REFUSED" || code === "TLS_REQUIRED") network.log.warn(text);
      },
    });
  }

  get timeoutMs(): number {
    return CALL_TIMEOUT_FACTOR * this.#transport.callTimeoutMs;
  }

  async listen(): Promise<void> {
    const { config, security, releasePeerPort } = this.#network;
    await releasePeerPort();
    const addresses = attachTlsOptions(config.peerListen, security.peerPort);
    await listen(this.#server.listener, addresses, "--peer-listen");
  }

  /** The statuses of the other members that respond now. */
  async poll(): Promise<SwapStatus[]> {
    const { clusterId, memberId } = this.#local.report;
    this.#transport.setPeers(this.#urls);
    const replies = await Promise.all(
      [...this.#urls.keys()].map((peer) =>
        this.#transport.calls.swap(peer, clusterId, this.timeoutMs).catch(asCallError),
      ),
    );
    const statuses = new Map<string, SwapStatus>();
    for (const reply of replies) {
      const status = reply instanceof PeerCallError ? null : decodeStatus(reply);
      if (status?.report.clusterId !== clusterId || status.report.memberId === memberId) continue;
      statuses.set(status.report.memberId, status);
      for (const view of [status.report, status.plan ?? status.report]) {
        if (comparePositions(view.last, this.#view.last) > 0) this.#view = view;
      }
    }
    this.#route();
    return [...statuses.values()];
  }

  /**
   * Whether any member already runs the cluster that version 0.2.0 converted. This uses the `hello`
   * call, because that version has no `swap` call.
   */
  async isEarlierClusterRunning(): Promise<boolean> {
    const replies = await Promise.all(
      [...this.#urls.keys()].map((peer) =>
        this.#transport.calls.hello(peer, null, this.timeoutMs).catch(asCallError),
      ),
    );
    return replies.some((reply) => !(reply instanceof PeerCallError) && !reply.fresh);
  }

  /**
   * Starts sending the initial state to a member, unless a transfer to it is in progress. After a
   * failed transfer, the next call resumes it.
   */
  send(memberId: string, { cluster, file }: SwapPlan): void {
    const peer = this.nodeIdOf(memberId);
    if (peer === undefined || this.#sending.has(memberId)) return;
    this.#sending.add(memberId);
    const snapshot = { name: cluster, bytes: file.bytes, term: 0 };
    this.#transport.sendSnapshot(peer, snapshot, () => this.#sending.delete(memberId));
  }

  /** Cancels all transfers of the state file. Call it before that file is removed. */
  cancelTransfers(): void {
    this.#transport.setPeers(new Map());
  }

  nodeIdOf(memberId: string): NodeId | undefined {
    return this.#nodes.get(memberId)?.id;
  }

  /** The name and the URL of a member, for messages. */
  describe(memberId: string): string {
    const node = this.#nodes.get(memberId);
    return node === undefined ? memberId : `${node.id} (${node.peerUrl})`;
  }

  async close(): Promise<void> {
    await Promise.all([this.#server.app.close(), this.#transport.close()]);
  }

  /** Updates the peer URLs. A recently added member may know others only from --initial-cluster. */
  #route(): void {
    const { name, initialCluster } = this.#network.config;
    const { memberId } = this.#local.report;
    const { members } = configurationFromEtcd(etcdMembersOf(this.#view.members));
    this.#nodes = new Map(members.map((member) => [member.profile?.memberId ?? "", member]));
    const listed = [...(initialCluster ?? [])].filter(
      ([id, url]) => id !== name && members.every(({ peerUrl }) => peerUrl !== url),
    );
    const others = members.filter(({ profile }) => profile?.memberId !== memberId);
    this.#urls = new Map([...listed, ...others.map(({ id, peerUrl }) => [id, peerUrl] as const)]);
  }
}
