/** What all handlers share: the service, and who this node is in the words of etcd. */
import { createHash } from "node:crypto";
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { MemberView } from "../cluster/cluster-view.ts";
import type { Gate } from "../service/gate.ts";
import type { KvService } from "../service/kv-service.ts";
import type { MemberSchema, ResponseHeaderSchema } from "./proto/etcd_pb.ts";

export interface BackendOptions {
  readonly gate: Gate;
  readonly name: string;
  /** The id of the cluster; null: not known yet. */
  readonly cluster: () => string | null;
}

export type Header = MessageInitShape<typeof ResponseHeaderSchema>;

/** The version of etcd whose API this is. Clients look at it to know what they may use. */
export const ETCD_VERSION = "3.7.4";

export class Backend {
  readonly #options: BackendOptions;
  readonly #ids = new Map<string, bigint>();

  constructor(options: BackendOptions) {
    this.#options = options;
  }

  /** Throws ServiceError if this node cannot serve now. */
  get service(): KvService {
    return this.#options.gate.open();
  }

  get gate(): Gate {
    return this.#options.gate;
  }

  /** Also while this node stops, as requests that it has carried out still get their answers. */
  get #answering(): KvService {
    const { service } = this.gate;
    if (service === null) throw this.gate.notStarted();
    return service;
  }

  get name(): string {
    return this.#options.name;
  }

  /** `revision`: that of the store, unless the answer is about another one. */
  header(revision = this.#answering.revision): Header {
    return { ...this.headerWithoutRevision(), revision: BigInt(revision) };
  }

  headerWithoutRevision(): Header {
    return {
      clusterId: this.#idOf(""),
      memberId: this.#idOf(this.#options.name),
      raftTerm: BigInt(this.#answering.leadership.term),
    };
  }

  /** A member as etcd names it. All nodes give it the same id. */
  member({ name, peerUrl, clientUrl, role }: MemberView): MessageInitShape<typeof MemberSchema> {
    return {
      ID: this.#idOf(name),
      // Until a member has joined, etcd knows no name and no client URLs of it.
      name: clientUrl === null ? "" : name,
      peerURLs: [peerUrl],
      clientURLs: clientUrl === null ? [] : [clientUrl],
      isLearner: role === "learner",
    };
  }

  members(): MessageInitShape<typeof MemberSchema>[] {
    return this.#answering.members.view().members.map((member) => this.member(member));
  }

  /** The name of the member with this id; null: no member has it. */
  nameOf(id: bigint): string | null {
    const { members } = this.service.members.view();
    return members.find(({ name }) => this.#idOf(name) === id)?.name ?? null;
  }

  idOf(name: string | null): bigint {
    return name === null ? 0n : this.#idOf(name);
  }

  /** Of a member; of the cluster without a name. */
  #idOf(name: string): bigint {
    const cluster = this.#options.cluster() ?? "";
    const known = this.#ids.get(`${cluster} ${name}`);
    if (known !== undefined) return known;
    const id = createHash("sha256").update(`${cluster} ${name}`).digest().readBigUInt64BE();
    this.#ids.set(`${cluster} ${name}`, id);
    return id;
  }
}
