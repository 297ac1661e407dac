/** A fault in which an unauthenticated peer, which knows the node names, sends forged requests. */
import { request, upgrade } from "undici";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { identityHeaders } from "../../../src/net/peer/wire/identity.ts";
import { PEER_CALLS } from "../../../src/net/peer/wire/peer-calls.ts";
import { MEDIA_TYPE, STREAM_PATH, STREAM_PROTOCOL } from "../../../src/net/peer/wire/protocol.ts";
import { forgedNumber } from "../../core/raft/forged.ts";
import type { FaultContext } from "./fault-context.ts";
import type { Nemesis } from "./nemesis.ts";

const REQUESTS = 100;
const TIMEOUT_MS = 2_000;

/** Nodes must not accept any of these requests. The history checks would detect their effects. */
export const forgedRequests: Nemesis = {
  name: "a stranger forges",
  track: "replay",
  missing: null,
  inject: async (context) => {
    for (let i = 0; i < REQUESTS && !context.isOver; i++) {
      await sendForgedRequest(context);
      await context.hold(1, 30);
    }
  },
};

async function sendForgedRequest({ random, nodes }: FaultContext): Promise<void> {
  const [from, to] = [random.pick(nodes), random.pick(nodes)];
  if (from === to) return;
  const id = from.name as NodeId;
  const toId = to.name as NodeId;
  const cluster = await clusterOf(to.url);
  if (cluster === null) return;
  const self = {
    cluster,
    id,
    incarnation: "made-up",
    since: random.pick([null, 0, forgedNumber(random)]),
    start: forgedNumber(random),
    epoch: random.pick([0, forgedNumber(random)]),
    peerUrl: "http://127.0.0.1:9",
  };
  const [path, body] = random.pick([
    [PEER_CALLS.forward.path, PEER_CALLS.forward.request.encode([Uint8Array.of(1)])],
    [PEER_CALLS.hello.path, PEER_CALLS.hello.request.encode(null)],
  ] as const);
  const headers = { "content-type": MEDIA_TYPE, ...identityHeaders(self, toId, null) };
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const opening = { headers, protocol: STREAM_PROTOCOL, signal };
  const stream = await upgrade(to.member.peerUrl + STREAM_PATH, opening).catch(() => null);
  stream?.socket.destroy();
  if (stream !== null) to.problems.push(`${to.name} has accepted a stream from a stranger`);
  const post = { method: "POST", headers, body: Buffer.from(body), signal };
  const response = await fetch(to.member.peerUrl + path, post).catch(() => null);
  const reply = await response?.arrayBuffer().catch(() => null);
  if (response?.ok !== true || !reply) return;
  // A reply that only says that the name is in use grants no access.
  const isNameInUse =
    path === PEER_CALLS.hello.path &&
    PEER_CALLS.hello.reply.decode(new Uint8Array(reply)).knowsAnother;
  if (!isNameInUse) to.problems.push(`${to.name} has taken ${path} from a stranger`);
}

/** Returns the cluster's id, or null if the node does not respond. */
async function clusterOf(url: string): Promise<string | null> {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const reply = await request(`${url}/v1/cluster`, { signal }).catch(() => null);
  if (reply?.statusCode !== 200) {
    await reply?.body.dump();
    return null;
  }
  const body = (await reply.body.json()) as Record<string, unknown>;
  const cluster = body["founding_id"] ?? body["cluster_id"];
  if (typeof cluster !== "string") throw new Error("the response has no cluster id");
  return cluster;
}
