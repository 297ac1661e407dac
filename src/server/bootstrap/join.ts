/** Joins a running cluster through its HTTP API (`--join`), from an empty data directory. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Dispatcher } from "undici";
import { z } from "zod";
import { LinkedController } from "../../client/linked-controller.ts";
import { tlsProblem } from "../../client/transport/tls-problem.ts";
import type { Config } from "../config/config.ts";
import { byteString, byteStringToBytes } from "../../lib/bytes.ts";
import { isPlainName } from "../../lib/text.ts";
import { timeoutsFor } from "../../lib/timeouts.ts";
import type { NodeIdentity } from "../../core/driver/identity.ts";
import { sortedById } from "../../core/raft/membership.ts";
import { asIndex, type Configuration, isNodeId, type NodeId } from "../../core/raft/types.ts";
import { type Disk, replaceFile } from "../../core/storage/disk.ts";
import { newIncarnation } from "./local-identity.ts";
import { JoinErrorLog } from "./join-errors.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import type { Log } from "../process/log.ts";
import { JOIN_FILE } from "./directory/file-names.ts";
import { jsonOrNull } from "../../lib/json.nodejs.ts";

/** The time between two rounds of asking all members. */
const RETRY_INTERVAL_MS = 500;

const nodeId = z.string().refine(isNodeId);

/** The HTTP API's description of the cluster. Later versions may add fields. */
const clusterSchema = z.object({
  cluster_id: z.string().refine(isPlainName),
  founding_id: z.string().refine(isPlainName).optional(),
  /** Whether a membership change is in progress, which may still fail. */
  changing: z.boolean(),
  members: z.array(
    z.object({
      name: nodeId,
      role: z.enum(["voter", "learner", "leaving"]),
      /** Whether the member votes in the outgoing half of a joint configuration. */
      outgoing: z.boolean(),
      joining: z.boolean(),
      peer_url: z.string(),
      incarnation: z.string(),
      since: z.int().nonnegative(),
    }),
  ),
});

const errorSchema = z.object({ error: z.string(), code: z.string(), retryable: z.boolean() });

export type ClusterResponse = z.output<typeof clusterSchema>;

/** The id that the nodes of this cluster use among themselves. */
export function internalClusterIdOf(clusterInfo: ClusterResponse): string {
  return clusterInfo.founding_id ?? clusterInfo.cluster_id;
}

/** Options for HTTP requests to other nodes. */
export interface JoinRequestOptions {
  readonly signal: AbortSignal;
  /** The request timeouts are derived from this value. */
  readonly electionMs: number;
  /** Supplies this node's TLS credentials. */
  readonly dispatcher: Dispatcher;
  /** An operator's token, which is needed only if authentication is enabled. */
  readonly token?: string | null;
}

/** The result of one request to one member. */
type Attempt =
  | { readonly type: "taken"; readonly clusterInfo: ClusterResponse }
  /** The cluster has a member of this name at this address, which has lost its data directory. */
  | { readonly type: "known"; readonly clusterInfo: ClusterResponse }
  /** A temporary failure: another member or a later attempt may succeed. */
  | { readonly type: "later"; readonly why: string }
  /** The contacted node was removed from the cluster, so another node must be used. */
  | { readonly type: "removed"; readonly why: string };

type Accepted = Extract<Attempt, { readonly clusterInfo: ClusterResponse }>;

/** Whether the settings say to join a cluster, and not to found one. */
export function shouldJoin({
  join,
  initialClusterState,
}: Pick<Config, "join" | "initialClusterState">): boolean {
  return join.length > 0 || initialClusterState === "existing";
}

/**
 * Asks the nodes in --join in turn until one adds this node as a learner, which is promoted once it
 * has caught up. An existing member that lost its data directory keeps its membership and recovers.
 * Rejects with OperatorError if the cluster refuses or all listed nodes were removed, and with
 * AbortError when the signal fires. It is safe to run again after an interruption.
 */
export async function joinCluster(
  disk: Disk,
  config: Config,
  { log, ...asker }: JoinRequestOptions & { readonly log: Log },
): Promise<NodeIdentity> {
  const { signal } = asker;
  const incarnation = await incarnationOf(disk);
  const errors = new JoinErrorLog(log);
  const removed = new Set<string>();
  for (;;) {
    for (const url of config.join) {
      const attempt = await requestJoin(url, { config, incarnation, ...asker });
      if ("clusterInfo" in attempt) return identityFrom(attempt, config.name, incarnation);
      if (attempt.type === "removed") removed.add(url);
      else removed.delete(url);
      errors.add(url, attempt.why);
    }
    if (config.join.every((url) => removed.has(url))) throw allRemovedError(config.join);
    await sleep(RETRY_INTERVAL_MS, undefined, { signal });
  }
}

/**
 * Logs that --join is ignored because this node is already a member. If the listed nodes belong to
 * another cluster, that is logged but not fatal, because the flag may be wrong.
 */
export async function logIgnoredJoin(
  { cluster }: NodeIdentity,
  urls: readonly string[],
  { log, ...asker }: JoinRequestOptions & { readonly log: Log },
): Promise<void> {
  log.info(
    `already a member of the cluster ${cluster}: --join is used only to find the other members`,
  );
  const responses = await Promise.all(urls.map((url) => fetchCluster(url, asker)));
  const other = responses.find(
    (clusterInfo) => clusterInfo !== null && internalClusterIdOf(clusterInfo) !== cluster,
  );
  if (!other) return;
  log.error(
    `--join names nodes of another cluster (${internalClusterIdOf(other)}), but this --data-dir ` +
      `belongs to ${cluster}, and stays in it: to join them, use an empty --data-dir`,
  );
}

/** Fetches the cluster description from a client URL. Resolves to null if the request fails. */
export async function fetchCluster(
  url: string,
  options: JoinRequestOptions,
): Promise<ClusterResponse | null> {
  const timeoutMs = timeoutsFor(options.electionMs).peerMs;
  const response = await request(`${url}/v1/cluster`, { ...options, timeoutMs });
  if (response.type === "later") return null;
  return clusterSchema.safeParse(jsonOrNull(response.text)).data ?? null;
}

function allRemovedError(urls: readonly string[]): OperatorError {
  const whom = urls.length === 1 ? `${urls[0]} was` : `${urls.join(", ")} were all`;
  return new OperatorError(`${whom} removed from the cluster: pass a current member to --join`);
}

/** Reads or creates a joining node's incarnation, which is durable before any member sees it. */
export async function incarnationOf(disk: Disk): Promise<string> {
  if (disk.list().includes(JOIN_FILE)) {
    const known = byteString(disk.read(JOIN_FILE)).trim();
    if (isPlainName(known)) return known;
  }
  const incarnation = newIncarnation();
  const file = { name: JOIN_FILE, bytes: byteStringToBytes(`${incarnation}\n`) };
  await new Promise<void>((resolve) => replaceFile(disk, file, resolve));
  return incarnation;
}

interface JoinContext extends JoinRequestOptions {
  readonly config: Config;
  readonly incarnation: string;
}

async function requestJoin(url: string, context: JoinContext): Promise<Attempt> {
  const { name, clientUrl, peerUrl } = context.config;
  if (url === clientUrl) return { type: "later", why: "that is this node itself" };
  const fields = { name, peer_url: peerUrl, role: "voter", incarnation: context.incarnation };
  const response = await request(`${url}/v1/cluster/members`, context, fields);
  if (response.type === "later") return response;
  if (response.status < 400) return settled("taken", parseClusterResponse(url, response.text));
  const parsed = errorSchema.safeParse(jsonOrNull(response.text));
  if (!parsed.success) return { type: "later", why: unexpectedResponseMessage(response.status) };
  const { error: why, code, retryable } = parsed.data;
  if (code === "MEMBER_REMOVED") return { type: "removed", why };
  if (retryable || response.status >= 500) return { type: "later", why };
  const isForUsers = code === "AUTH_REQUIRED" || code === "INVALID_TOKEN";
  if (isForUsers) refused(url, `${why}: pass an operator's token with --join-token`);
  return (code === "MEMBER_EXISTS" && (await findOwnMember(url, context))) || refused(url, why);
}

/** Describes a response that did not come from a Quorate client port. */
function unexpectedResponseMessage(status: number): string {
  const isNoNode =
    status < 500 ? "; that is not the client URL of a Quorate node (is it a peer URL?)" : "";
  return `it responds with ${status}${isNoNode}`;
}

/**
 * Checks whether the existing member with this name has this node's peer URL. Returns null if not.
 */
async function findOwnMember(url: string, context: JoinContext): Promise<Attempt | null> {
  const response = await request(`${url}/v1/cluster`, context);
  if (response.type === "later") return response;
  if (response.status >= 400) return { type: "later", why: `it responds with ${response.status}` };
  const clusterInfo = parseClusterResponse(url, response.text);
  const { name, peerUrl } = context.config;
  const isHere = clusterInfo.members.some((one) => one.name === name && one.peer_url === peerUrl);
  return isHere ? settled("known", clusterInfo) : null;
}

function settled(type: "taken" | "known", clusterInfo: ClusterResponse): Attempt {
  if (!clusterInfo.changing) return { type, clusterInfo };
  return { type: "later", why: "another membership change is in progress" };
}

function refused(url: string, why: string): never {
  throw new OperatorError(`${url} does not let this node join: ${why}`);
}

/** Sends `fields` by POST, or else a GET. Rejects with AbortError when the signal fires. */
async function request(
  url: string,
  options: JoinRequestOptions & { readonly timeoutMs?: number },
  fields?: Readonly<Record<string, string>>,
): Promise<
  | { readonly type: "responded"; readonly status: number; readonly text: string }
  | { readonly type: "later"; readonly why: string }
> {
  const isChange = fields !== undefined;
  const {
    signal,
    dispatcher,
    token,
    timeoutMs = timeoutsFor(options.electionMs).silenceMs,
  } = options;
  const headers = {
    ...(isChange && { "content-type": "application/json" }),
    ...(token && { authorization: `Bearer ${token}` }),
  };
  const attempt = new LinkedController(signal, AbortSignal.timeout(timeoutMs));
  try {
    // The built-in fetch would load a second HTTP client, which blocks the event loop at startup.
    const { origin, pathname: path } = new URL(url);
    const { statusCode, body } = await dispatcher.request({
      origin,
      path,
      headers,
      ...(isChange ? { method: "POST", body: JSON.stringify(fields) } : { method: "GET" }),
      signal: attempt.signal,
    });
    return { type: "responded", status: statusCode, text: await body.text() };
  } catch (error) {
    signal.throwIfAborted();
    return { type: "later", why: `it does not respond (${causeOf(error)})` };
  } finally {
    attempt.unlink();
  }
}

function parseClusterResponse(url: string, text: string): ClusterResponse {
  const parsed = clusterSchema.safeParse(jsonOrNull(text));
  if (parsed.success) return parsed.data;
  throw new OperatorError(`${url} is not a member of a Quorate cluster: its response is invalid`);
}

/**
 * Builds the identity of a joining node. If the cluster already knows the member, the node has lost
 * its votes and log, so it starts as recovering.
 */
function identityFrom(
  { type, clusterInfo }: Accepted,
  id: NodeId,
  incarnation: string,
): NodeIdentity {
  if (type === "known")
    return { ...sharedIdentityFields(clusterInfo), id, incarnation, since: null };
  const own = clusterInfo.members.find((member) => member.name === id);
  if (own?.incarnation !== incarnation) {
    throw new OperatorError(
      `the cluster has ${id} with another data directory: choose another --name`,
    );
  }
  return { ...sharedIdentityFields(clusterInfo), id, incarnation, since: own.since };
}

/** The part of the identity that all new members share. */
function sharedIdentityFields(clusterInfo: ClusterResponse) {
  const { members } = clusterInfo;
  const named = (isWanted: (member: (typeof members)[number]) => boolean) =>
    members
      .filter(isWanted)
      .map(({ name }) => name)
      .sort();
  const bootstrap: Configuration = {
    voters: named(({ role }) => role === "voter"),
    outgoing: named(({ outgoing }) => outgoing),
    learners: named(({ role }) => role === "learner"),
    members: sortedById(
      members.map((member) => ({
        id: member.name,
        peerUrl: member.peer_url,
        incarnation: member.incarnation,
        epoch: asIndex(member.since),
        isJoining: member.joining,
      })),
    ),
  };
  const cluster = internalClusterIdOf(clusterInfo);
  return { cluster, joined: false, voters: bootstrap.voters.length, bootstrap };
}

function causeOf(error: unknown): string {
  const problem = error instanceof Error ? tlsProblem(error) : null;
  if (problem !== null) return problem;
  const { cause } = error as { cause?: unknown };
  return cause instanceof Error ? cause.message : String((error as Error).message);
}
