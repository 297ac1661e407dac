/**
 * Implements `--initial-cluster-state existing`: a node whose peer URL was added to a cluster joins
 * through the members' peer ports. cluster/join-handler.ts handles these requests.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { must } from "../../lib/assert.ts";
import { printable } from "../../lib/text.ts";
import { timeoutsFor } from "../../lib/timeouts.ts";
import type { NodeIdentity } from "../../core/driver/identity.ts";
import { memberOf } from "../../core/raft/membership.ts";
import type { NodeId } from "../../core/raft/types.ts";
import type { RequestLayer } from "../../net/request/scope.ts";
import type { JoinReply } from "../../net/peer/wire/call-schemas.ts";
import type { HttpTransport } from "../../net/peer/sending/http-transport.ts";
import { asCallError, PeerCallError } from "../../net/peer/sending/peer-link.ts";
import { createJoiningServer, type JoiningHandlers } from "../../net/peer/serving/peer-server.ts";
import type { Config } from "../config/config.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import { listen, attachTlsOptions } from "./listen.ts";
import type { Log } from "../process/log.ts";
import type { Security } from "../tls/security.ts";
import { createBootstrapTransport } from "./bootstrap-transport.ts";
import { JoinErrorLog } from "./join-errors.ts";
import { profileOf } from "./local-identity.ts";

export interface PeerJoinOptions {
  readonly config: Config;
  readonly log: Log;
  readonly security: Pick<Security, "connectorTo" | "peerPort">;
  readonly requests: RequestLayer;
  readonly signal: AbortSignal;
  /** Frees the addresses of --peer-listen. */
  readonly releasePeerPort: () => Promise<unknown>;
}

/** The time between two rounds of asking all members. */
export const RETRY_INTERVAL_MS = 500;
const REASON_CHARS_MAX = 500;

/**
 * Asks the members in --initial-cluster, in turn, until one lets this node join. Rejects with
 * OperatorError if the cluster has no member at this node's peer URL, and with AbortError when the
 * signal fires. If it is interrupted, it can run again with the same incarnation.
 */
export async function joinViaPeerPort(
  incarnation: string,
  options: PeerJoinOptions,
): Promise<NodeIdentity> {
  const { config, log, signal } = options;
  const others = otherMembersOf(config);
  if (others.size === 0) {
    throw new OperatorError(
      "--initial-cluster-state is existing, but --initial-cluster lists no other member: list " +
        "the members of the cluster, or use the state new to create one",
    );
  }
  return withJoiningPort({ incarnation }, options, async (transport) => {
    const joining = { ...options, transport, incarnation, errors: new JoinErrorLog(log) };
    transport.setPeers(others);
    for (;;) {
      for (const id of others.keys()) {
        const identity = await tryToJoin(id, joining);
        if (identity !== null) return identity;
      }
      await sleep(RETRY_INTERVAL_MS, undefined, { signal });
    }
  });
}

/** The peer URLs in --initial-cluster, without that of this node. */
export function otherMembersOf({ initialCluster, name }: Config): Map<NodeId, string> {
  return new Map([...(initialCluster ?? [])].filter(([id]) => id !== name));
}

/** Serves the peer port as a node without a cluster, while `work` calls other nodes. */
export async function withJoiningPort<Result>(
  { incarnation, handlers }: { readonly incarnation: string; readonly handlers?: JoiningHandlers },
  options: PeerJoinOptions,
  work: (transport: HttpTransport) => Promise<Result>,
): Promise<Result> {
  const { config, log, security, signal, requests } = options;
  const transport = createBootstrapTransport(
    { cluster: "unknown", id: config.name, incarnation },
    options,
    { onRefused: (_peer, _code, text) => log.error(`refused: ${text}`) },
  );
  const server = createJoiningServer(incarnation, { ...config, requests }, handlers);
  const stop = () => void transport.close();
  signal.addEventListener("abort", stop);
  try {
    await options.releasePeerPort();
    await listen(
      server.listener,
      attachTlsOptions(config.peerListen, security.peerPort),
      "--peer-listen",
    );
    return await work(transport);
  } finally {
    signal.removeEventListener("abort", stop);
    await Promise.all([server.app.close(), transport.close()]);
  }
}

interface Joining extends Pick<PeerJoinOptions, "config" | "signal"> {
  readonly transport: HttpTransport;
  readonly incarnation: string;
  readonly errors: JoinErrorLog;
}

/** Asks one member. Resolves to null if a later attempt may succeed. */
export async function tryToJoin(id: NodeId, joining: Joining): Promise<NodeIdentity | null> {
  const { transport, config, signal, incarnation, errors } = joining;
  const url = config.initialCluster?.get(id) ?? id;
  const reply = await requestJoin(transport, id, config);
  signal.throwIfAborted();
  if (reply.type === "joined") return identityFrom(reply, incarnation);
  const why = printable(reply.why, REASON_CHARS_MAX);
  if (reply.type === "refused") throw new OperatorError(`${url} refuses this node: ${why}`);
  errors.add(url, why);
  return null;
}

async function requestJoin(
  transport: HttpTransport,
  id: NodeId,
  config: Config,
): Promise<JoinReply> {
  const { silenceMs } = timeoutsFor(config.electionMs);
  const reply = await transport.calls.join(id, profileOf(config), silenceMs).catch(asCallError);
  return reply instanceof PeerCallError ? { type: "later", why: reply.message } : reply;
}

/**
 * Builds this node's identity from the reply. If the cluster knows the member by another
 * incarnation, the node has lost its votes and log, and must recover.
 */
function identityFrom(
  { cluster, id, configuration: bootstrap }: Extract<JoinReply, { type: "joined" }>,
  incarnation: string,
): NodeIdentity {
  const member = must(memberOf(bootstrap, id), "the join reply lacks this member");
  const since = member.incarnation === incarnation ? member.epoch : null;
  const voters = bootstrap.voters.length;
  return { cluster, id, incarnation, joined: false, since, voters, bootstrap };
}
