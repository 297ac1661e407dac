/** How a node with an empty data directory becomes a member of a running cluster. */
import { setTimeout as sleep } from "node:timers/promises";
import { type Dispatcher, request as httpRequest } from "undici";
import { z } from "zod";
import { tlsProblem } from "../client/tls-problem.ts";
import type { Config } from "../config/config.ts";
import { byteString, bytesOf } from "../lib/bytes.ts";
import { isPlainName } from "../lib/text.ts";
import { timeoutsFor } from "../lib/timeouts.ts";
import type { NodeIdentity } from "../node/identity.ts";
import { sortedById } from "../raft/membership.ts";
import { asIndex, type Configuration, isNodeId, type NodeId } from "../raft/types.ts";
import { type Disk, replaceFile } from "../storage/disk.ts";
import { newIncarnation } from "./local-identity.ts";
import { JoinTroubles } from "./join-errors.ts";
import { StartError } from "../process/lifetime.ts";
import type { Log } from "../process/log.ts";
import { JOIN_FILE } from "./node-file-names.ts";

/** The time between two rounds of asking all members. */
const PAUSE_MS = 500;

const nodeId = z.string().refine(isNodeId);

/** The cluster, as its members describe it. Later versions may have more fields. */
const answerSchema = z.object({
  cluster_id: z.string().refine(isPlainName),
  founding_id: z.string().refine(isPlainName).optional(),
  /** Another change of the members is running, and may still fail. */
  changing: z.boolean(),
  members: z.array(
    z.object({
      name: nodeId,
      role: z.enum(["voter", "learner", "leaving"]),
      /** During a change, it still votes in the old configuration. */
      outgoing: z.boolean(),
      joining: z.boolean(),
      peer_url: z.string(),
      incarnation: z.string(),
      since: z.int().nonnegative(),
    }),
  ),
});

const errorSchema = z.object({ error: z.string(), code: z.string(), retryable: z.boolean() });

export type ClusterAnswer = z.output<typeof answerSchema>;

/** The id that the nodes of this cluster use among themselves. */
export function foundingIdOf(answer: ClusterAnswer): string {
  return answer.founding_id ?? answer.cluster_id;
}

/** What requests to other nodes need. */
export interface Asker {
  readonly signal: AbortSignal;
  /** The timeouts follow from it. */
  readonly electionMs: number;
  /** Knows the certificates of this node. Left out: TLS needs none. */
  readonly dispatcher?: Dispatcher;
  /** Of an operator. Null: the cluster has no users. */
  readonly token?: string | null;
}

/** The result of one request to one member. */
type Attempt =
  | { readonly type: "taken"; readonly answer: ClusterAnswer }
  /** The cluster has a member of this name at this address, which has lost its data directory. */
  | { readonly type: "known"; readonly answer: ClusterAnswer }
  /** Not now, but another member or a later attempt may succeed. */
  | { readonly type: "later"; readonly why: string }
  /** The node that was asked was removed from the cluster. Only another one can help. */
  | { readonly type: "removed"; readonly why: string };

type Accepted = Extract<Attempt, { readonly answer: ClusterAnswer }>;

/** Whether the settings say to join a cluster, and not to found one. */
export function isToJoin({
  join,
  initialClusterState,
}: Pick<Config, "join" | "initialClusterState">): boolean {
  return join.length > 0 || initialClusterState === "existing";
}

/**
 * Asks the nodes in --join, in turn, until one has added this node as a learner, which becomes a
 * voter when it has caught up. A member that has lost its data directory stays a member, and
 * recovers. Rejects with StartError if the cluster refuses, or if all these nodes were removed from
 * it, and with AbortError when the signal fires. If it is interrupted, it can run again.
 */
export async function joinCluster(
  disk: Disk,
  config: Config,
  { log, ...asker }: Asker & { readonly log: Log },
): Promise<NodeIdentity> {
  const { signal } = asker;
  const incarnation = await incarnationOf(disk);
  const troubles = new JoinTroubles(log);
  const removed = new Set<string>();
  for (;;) {
    for (const url of config.join) {
      const attempt = await ask(url, { config, incarnation, ...asker });
      if ("answer" in attempt) return identityFrom(attempt, config.name, incarnation);
      if (attempt.type === "removed") removed.add(url);
      else removed.delete(url);
      troubles.add(url, attempt.why);
    }
    if (config.join.every((url) => removed.has(url))) throw allRemoved(config.join);
    await sleep(PAUSE_MS, undefined, { signal });
  }
}

/**
 * Logs that --join is not used, as this node is a member already. It is no error if the nodes there
 * belong to another cluster, as those may be the wrong ones.
 */
export async function tellUnusedJoin(
  { cluster }: NodeIdentity,
  urls: readonly string[],
  { log, ...asker }: Asker & { readonly log: Log },
): Promise<void> {
  log.info(
    `already a member of the cluster ${cluster}: --join is used only to find the other members`,
  );
  const answers = await Promise.all(urls.map((url) => clusterAt(url, asker)));
  const other = answers.find((answer) => answer !== null && foundingIdOf(answer) !== cluster);
  if (!other) return;
  log.error(
    `--join names nodes of another cluster (${foundingIdOf(other)}), but this --data-dir ` +
      `belongs to ${cluster}, and stays in it: to join them, use an empty --data-dir`,
  );
}

/** Asks the node at this client URL for its cluster. Resolves to null if it does not answer. */
export async function clusterAt(url: string, asker: Asker): Promise<ClusterAnswer | null> {
  const timeoutMs = timeoutsFor(asker.electionMs).peerMs;
  const response = await request(`${url}/v1/cluster`, { ...asker, timeoutMs });
  if (response.type === "later") return null;
  return answerSchema.safeParse(jsonOf(response.text)).data ?? null;
}

function allRemoved(urls: readonly string[]): StartError {
  const whom = urls.length === 1 ? `${urls[0]} was` : `${urls.join(", ")} were all`;
  return new StartError(`${whom} removed from the cluster: pass a current member to --join`);
}

/** The incarnation of a node that joins. It is on disk before any member hears it. */
export async function incarnationOf(disk: Disk): Promise<string> {
  if (disk.list().includes(JOIN_FILE)) {
    const known = byteString(disk.read(JOIN_FILE)).trim();
    if (isPlainName(known)) return known;
  }
  const incarnation = newIncarnation();
  const file = { name: JOIN_FILE, bytes: bytesOf(`${incarnation}\n`) };
  await new Promise<void>((resolve) => replaceFile(disk, file, resolve));
  return incarnation;
}

interface Asking extends Asker {
  readonly config: Config;
  readonly incarnation: string;
}

async function ask(url: string, about: Asking): Promise<Attempt> {
  const { name, clientUrl, peerUrl } = about.config;
  if (url === clientUrl) return { type: "later", why: "that is this node itself" };
  const fields = { name, peer_url: peerUrl, role: "voter", incarnation: about.incarnation };
  const response = await request(`${url}/v1/cluster/members`, about, fields);
  if (response.type === "later") return response;
  if (response.status < 400) return settled("taken", readAnswer(url, response.text));
  const parsed = errorSchema.safeParse(jsonOf(response.text));
  if (!parsed.success) return { type: "later", why: strangeAnswer(response.status) };
  const { error: why, code, retryable } = parsed.data;
  if (code === "MEMBER_REMOVED") return { type: "removed", why };
  if (retryable || response.status >= 500) return { type: "later", why };
  const isForUsers = code === "AUTH_REQUIRED" || code === "INVALID_TOKEN";
  if (isForUsers) refused(url, `${why}: pass an operator's token with --join-token`);
  return (code === "MEMBER_EXISTS" && (await recognised(url, about))) || refused(url, why);
}

/** The server is not a Quorate node, or it is the peer URL of one. */
function strangeAnswer(status: number): string {
  const isNoNode =
    status < 500 ? "; that is not the client URL of a Quorate node (is it a peer URL?)" : "";
  return `it responds with ${status}${isNoNode}`;
}

/** Null: the member with this name has another address. */
async function recognised(url: string, about: Asking): Promise<Attempt | null> {
  const response = await request(`${url}/v1/cluster`, about);
  if (response.type === "later") return response;
  if (response.status >= 400) return { type: "later", why: `it responds with ${response.status}` };
  const answer = readAnswer(url, response.text);
  const { name, peerUrl } = about.config;
  const isHere = answer.members.some((one) => one.name === name && one.peer_url === peerUrl);
  return isHere ? settled("known", answer) : null;
}

function settled(type: "taken" | "known", answer: ClusterAnswer): Attempt {
  if (!answer.changing) return { type, answer };
  return { type: "later", why: "another membership change is in progress" };
}

function refused(url: string, why: string): never {
  throw new StartError(`${url} does not let this node join: ${why}`);
}

/** Sends `fields` by POST, or else a GET. Rejects with AbortError when the signal fires. */
async function request(
  url: string,
  asker: Asker & { readonly timeoutMs?: number },
  fields?: Readonly<Record<string, string>>,
): Promise<
  | { readonly type: "answered"; readonly status: number; readonly text: string }
  | { readonly type: "later"; readonly why: string }
> {
  const isChange = fields !== undefined;
  const { signal, dispatcher, token, timeoutMs = timeoutsFor(asker.electionMs).silenceMs } = asker;
  const headers = {
    ...(isChange && { "content-type": "application/json" }),
    ...(token && { authorization: `Bearer ${token}` }),
  };
  try {
    // The built-in fetch would load a second HTTP client, which holds the event loop at each start.
    const { statusCode, body } = await httpRequest(url, {
      headers,
      ...(isChange && { method: "POST", body: JSON.stringify(fields) }),
      ...(dispatcher !== undefined && { dispatcher }),
      signal: AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]),
    });
    return { type: "answered", status: statusCode, text: await body.text() };
  } catch (error) {
    signal.throwIfAborted();
    return { type: "later", why: `it does not respond (${causeOf(error)})` };
  }
}

function readAnswer(url: string, text: string): ClusterAnswer {
  const parsed = answerSchema.safeParse(jsonOf(text));
  if (parsed.success) return parsed.data;
  throw new StartError(`${url} is not a member of a Quorate cluster: its response is invalid`);
}

function jsonOf(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    // No node answers like this, so no schema accepts it.
    return null;
  }
}

/** A `known` node has lost its votes and its log, so it must recover before it counts again. */
function identityFrom({ type, answer }: Accepted, id: NodeId, incarnation: string): NodeIdentity {
  if (type === "known") return { ...memberIn(answer), id, incarnation, since: null };
  const own = answer.members.find((member) => member.name === id);
  if (own?.incarnation !== incarnation) {
    throw new StartError(
      `the cluster has ${id} with another data directory: choose another --name`,
    );
  }
  return { ...memberIn(answer), id, incarnation, since: own.since };
}

/** The part of the identity that all new members share. */
function memberIn(answer: ClusterAnswer) {
  const { members } = answer;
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
  const cluster = foundingIdOf(answer);
  return { cluster, joined: false, voters: bootstrap.voters.length, bootstrap };
}

function causeOf(error: unknown): string {
  const problem = error instanceof Error ? tlsProblem(error) : null;
  if (problem !== null) return problem;
  const { cause } = error as { cause?: unknown };
  return cause instanceof Error ? cause.message : String((error as Error).message);
}
