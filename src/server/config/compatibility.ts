/**
 * The behaviors in which `quorate etcd` follows etcd and `quorate serve` does not. They have no
 * flags. Other modules read the behavior that they need, and never ask which command was run.
 */

export interface Compatibility {
  /** The node keeps its files in `member/`, and converts data that etcd left there. */
  readonly convertsEtcdData: boolean;
  /** A new cluster of one member gets the member id and cluster id that etcd would compute. */
  readonly derivesEtcdIds: boolean;
  /** A member may start under another name if it is alone, or at its recorded peer URL. */
  readonly allowsRename: boolean;
  /** `--initial-cluster` need not match the members once the node has data. */
  readonly ignoresStaleInitialCluster: boolean;
  /** Only an operator changes a member's peer URL. Otherwise the node publishes its own. */
  readonly keepsRecordedPeerUrl: boolean;
  /** The scheme of a peer URL alone decides whether a connection to it uses TLS. */
  readonly peerSchemeSelectsTls: boolean;
  /** Self-signed certificates are in `fixtures/`, and are kept until they expire. */
  readonly usesEtcdCertificateFiles: boolean;
  /** Adding a member is refused if the enlarged cluster would have no running quorum. */
  readonly checksQuorumOnAdd: boolean;
  /** A learner serves only the requests that etcd's learners serve. */
  readonly restrictsLearners: boolean;
  /** The process exits when the cluster removes this member. */
  readonly exitsWhenRemoved: boolean;
  /** The log includes the lines of etcd that scripts wait for. */
  readonly logsEtcdMessages: boolean;
  /** `/livez`, `/readyz` and the gRPC health service use etcd's checks and parameters. */
  readonly hasEtcdProbes: boolean;
  /** `/version` has exactly the fields of etcd. */
  readonly hasEtcdVersionFields: boolean;
  /** The JSON gateway applies the gRPC message size limit. */
  readonly limitsGatewayRequests: boolean;
  /** The list of allowed hosts makes no exception for private names. */
  readonly hasStrictHostList: boolean;
  /** The wildcard origin also allows writes. */
  readonly mayAnyOriginWrite: boolean;
}

function allSetTo(value: boolean): Compatibility {
  return {
    convertsEtcdData: value,
    derivesEtcdIds: value,
    allowsRename: value,
    ignoresStaleInitialCluster: value,
    keepsRecordedPeerUrl: value,
    peerSchemeSelectsTls: value,
    usesEtcdCertificateFiles: value,
    checksQuorumOnAdd: value,
    restrictsLearners: value,
    exitsWhenRemoved: value,
    logsEtcdMessages: value,
    hasEtcdProbes: value,
    hasEtcdVersionFields: value,
    limitsGatewayRequests: value,
    hasStrictHostList: value,
    mayAnyOriginWrite: value,
  };
}

/** For `quorate serve`. */
export const NATIVE_BEHAVIOR = allSetTo(false);
/** For `quorate etcd`. */
export const ETCD_BEHAVIOR = allSetTo(true);
