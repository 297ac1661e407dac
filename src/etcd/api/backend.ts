/** The state that all handlers share: the service, and this node's identity in etcd's terms. */
import { etcdClusterId, memberIdOf } from "../../service/members/member-ids.nodejs.ts";
import { isUnstartedMember, peerUrlsOf } from "../../core/raft/change.ts";
import type { Configuration, Member, NodeId, Profile } from "../../core/raft/types.ts";
import type { Gate } from "../../service/gate.ts";
import type { KvService } from "../../service/kv-service.ts";
import { encodeIds, type Header } from "./encoding.ts";

export interface BackendOptions {
  /** Logs a warning for the operator. */
  readonly warn?: (line: string) => void;
  readonly gate: Gate;
  /** Returns the cluster id, or null if it is not known yet. */
  readonly cluster: () => string | null;
  /** Defaults to the settings of `quorate serve`. */
  readonly settings?: MemberSettings;
}

export interface MemberSettings {
  /** Whether the health service reports SERVING even without a leader. */
  readonly hasEtcdProbes: boolean;
  /** Whether adding a member requires a running quorum of the enlarged cluster. */
  readonly checksQuorumOnAdd: boolean;
  readonly maxLearners: number;
  /** The maximum length of each list in a transaction. Default: 128. */
  readonly maxTxnOps?: number;
  /** This node's profile, which may not be published yet. */
  readonly profile?: Profile;
}

/** The ids derived from one configuration. */
interface Ids {
  readonly configuration: Configuration;
  readonly cluster: string;
  readonly clusterId: bigint;
  readonly own: bigint;
  readonly encodedIds: Uint8Array;
}

/** A member as etcd describes it. */
export interface EtcdMember {
  readonly ID: bigint;
  readonly name: string;
  readonly peerURLs: string[];
  readonly clientURLs: string[];
  readonly isLearner: boolean;
}

/** etcd clients see a learner that will be promoted automatically as a voter. */
export function isLearnerIn({ learners }: Configuration, { id, isJoining }: Member): boolean {
  return learners.includes(id) && !isJoining;
}

/** The etcd version that this API reports. Clients use it to detect features. */
export const ETCD_VERSION = "3.7.4";

export class Backend {
  readonly gate: Gate;
  readonly settings: MemberSettings;
  readonly warn: (line: string) => void;
  readonly #cluster: () => string | null;
  #ids: Ids | null = null;

  constructor({ gate, cluster, settings, warn }: BackendOptions) {
    this.gate = gate;
    this.settings = settings ?? { hasEtcdProbes: false, checksQuorumOnAdd: false, maxLearners: 1 };
    this.warn = warn ?? (() => {});
    this.#cluster = cluster;
  }

  /** Throws ServiceError if this node cannot serve now. */
  get service(): KvService {
    return this.gate.open();
  }

  /** Works during shutdown too, so that applied requests still get their responses. */
  get #startedService(): KvService {
    const { service } = this.gate;
    if (service === null) throw this.gate.notStarted();
    return service;
  }

  /** False until the cluster id is known. Member ids are derived from it. */
  get hasIds(): boolean {
    return this.#cluster() !== null;
  }

  /** The id of this node. */
  get name(): NodeId {
    return this.#startedService.members.self;
  }

  get compactRevision(): number {
    return this.#startedService.storeStatus().compactRevision;
  }

  /** `revision` defaults to the store's current revision. */
  header(revision = this.#startedService.revision): Header {
    const { clusterId, own: memberId, encodedIds } = this.#currentIds();
    const raftTerm = BigInt(this.#startedService.leadership.term);
    return { clusterId, memberId, revision: BigInt(revision), raftTerm, encodedIds };
  }

  headerWithoutRevision(): Header {
    return this.header(0);
  }

  /** All members, ordered by id as in etcd. */
  members(): EtcdMember[] {
    const { configuration, cluster } = this.#currentIds();
    const views = this.#startedService.members.view().members;
    const all = configuration.members.map((member, at) => ({
      ID: memberIdOf(cluster, member),
      ...(isUnstartedMember(configuration, member)
        ? { name: "", clientURLs: [] }
        : this.#attributesOf(member, views[at]?.clientUrl ?? null)),
      peerURLs: [...peerUrlsOf(member)],
      isLearner: isLearnerIn(configuration, member),
    }));
    return all.toSorted((a, b) => (a.ID < b.ID ? -1 : 1));
  }

  memberWith(id: bigint): Member | undefined {
    const { configuration, cluster } = this.#currentIds();
    return configuration.members.find((member) => memberIdOf(cluster, member) === id);
  }

  /** Returns a node's etcd member id. Null (no leader) maps to 0. */
  idOf(node: NodeId | null): bigint {
    if (node === null) return 0n;
    const { configuration, cluster, own } = this.#currentIds();
    if (node === this.name) return own;
    return memberIdOf(cluster, configuration.members.find(({ id }) => id === node) ?? { id: node });
  }

  /** Whether etcd clients see this node as a learner. */
  get isLearner(): boolean {
    const { configuration } = this.#startedService.members.current();
    return configuration.members.some((member) => {
      return member.id === this.name && isLearnerIn(configuration, member);
    });
  }

  /** `reportedUrl` comes from the member's own messages. A new member has no profile yet. */
  #attributesOf({ id, profile }: Member, reportedUrl: string | null) {
    const known = (id === this.name && this.settings.profile) || profile;
    if (known?.clientUrls.length) return { name: known.name, clientURLs: [...known.clientUrls] };
    // In etcd a member has no name until it has started.
    if (reportedUrl === null) return { name: "", clientURLs: [] };
    return { name: known?.name || id, clientURLs: [reportedUrl] };
  }

  #currentIds(): Ids {
    const { members } = this.#startedService;
    const { configuration } = members.current();
    const cluster = this.#cluster();
    if (cluster === null) throw this.gate.notStarted();
    const known = this.#ids;
    if (known?.configuration === configuration && known.cluster === cluster) return known;
    const member = configuration.members.find(({ id }) => id === members.self);
    // A node that was removed keeps its id for its last responses.
    const own =
      member === undefined && known !== null
        ? known.own
        : memberIdOf(cluster, member ?? { id: members.self });
    const clusterId = etcdClusterId(cluster);
    this.#ids = { configuration, cluster, clusterId, own, encodedIds: encodeIds(clusterId, own) };
    return this.#ids;
  }
}
