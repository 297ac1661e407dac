/** The requests and replies of peer calls. The previous release reads them too. */
import {
  ByteReader,
  byteString,
  byteStringToBytes,
  ByteWriter,
  MalformedError,
} from "../../../lib/bytes.ts";
import { checked, mapped, merged, type ValueOf } from "../../../lib/codec.ts";
import { isClientUrl, isPeerUrl } from "../../../lib/url.nodejs.ts";
import { isPlainName } from "../../../lib/text.ts";
import type { MemberChange } from "../../../core/raft/change.ts";
import {
  decodeConfiguration,
  encodeConfiguration,
  memberOf,
  MEMBERS_MAX,
} from "../../../core/raft/membership.ts";
import { profileCodec } from "../../../core/raft/profile.ts";
import type { ChangeRefusal } from "../../../core/raft/reconfigure.ts";
import type { Position, Profile } from "../../../core/raft/types.ts";
import { FORWARD_COUNT_MAX, SNAPSHOT_CHUNK_BYTES_MAX } from "./protocol.ts";
import * as wire from "./wire.ts";

const { bool, either, fields, index, list, nodeId } = wire;
const { nullable, oneOf, term, text, tuple, uint, variants } = wire;

const plainName = checked(text, isPlainName, "not a name");
/** Hand-written for speed, because every forwarded write has a position. */
const position = tuple<Position>({
  encode: (out, value) => void out.push(value.index, value.term),
  decode: (source) => ({ index: index.decode(source), term: term.decode(source) }),
});

export const emptyBody = tuple<null>({ encode: () => {}, decode: () => null });
export const booleanBody = tuple(bool);

/** The proposal or read was rejected. `leader` is the leader known to the replying node. */
const refused = merged(
  fields({ term }),
  tuple(fields({ reason: oneOf(["not_leader", "busy"]), leader: nullable(nodeId) })),
);

export const proposals = list(wire.copiedBytes, FORWARD_COUNT_MAX);

/** `taken`: the leader of `term` has appended the proposals to its log at these positions. */
export const forwardReply = tuple(
  variants({ taken: fields({ term, positions: list(position, FORWARD_COUNT_MAX) }), refused }),
);

export const readIndexRequest = tuple(
  fields({
    mayLease: bool,
    confirmation: wire.optionalLast(tuple(fields({ term, epoch: index, lastIndex: index }))),
  }),
);

/**
 * `confirmed`: a state that has applied `index` has everything that was committed before the call.
 * `byLease`: this relies on the leader's lease, and so on the bound on clock drift.
 */
export const readIndexReply = tuple(
  variants({
    confirmed: merged(fields({ term }), tuple(fields({ index, byLease: bool }))),
    refused,
  }),
);

/** Omits the incarnation, which is the secret that proves a node's identity. */
export const helloReply = tuple(
  fields({
    name: nodeId,
    /** The replying node has a new data directory, and was never in a cluster. */
    fresh: bool,
    /** The replying node has recorded a different incarnation for the caller. */
    knowsAnother: bool,
    /** Milliseconds since that other incarnation's last request; null if none since startup. */
    silentMs: nullable(uint),
    /** The replying node's URL. Validated, because it ends up in response headers. */
    clientUrl: checked(text, isClientUrl, "not a URL"),
  }),
);

export const claim = tuple(fields({ id: nodeId, incarnation: plainName }));

/** A part of a snapshot file of `bytes` bytes, from the leader of `term`. */
export const snapshotChunk = checked(
  tuple(fields({ term, name: plainName, bytes: uint, offset: uint, data: wire.sharedBytes })),
  ({ name, bytes, offset, data: { length } }) =>
    /^[A-Za-z0-9]/.test(name) &&
    length > 0 &&
    length <= Math.min(SNAPSHOT_CHUNK_BYTES_MAX, bytes - offset),
  "not a part of a snapshot",
);

export const chunkReply = tuple(
  variants({
    /**
     * Requests the data from `offset` on. An offset at the end of the file means that it is
     * complete.
     */
    want: fields({ offset: uint }),
    /**
     * The sender is no longer the leader, or the receiver needs no snapshot or lacks disk space.
     */
    refused: fields({ reason: oneOf(["stale_term", "not_wanted", "no_space"]) }),
  }),
);

const digest = nullable(checked(text, (hex) => /^[0-9a-f]{16}$/.test(hex), "not a digest"));
/**
 * `chain` is the digest of all commands and their results, and `page` the digest of one page of
 * keys. Each is null if the node does not know it.
 */
const digests = { chain: digest, page: digest };

export const digestRequest = tuple(
  fields({
    term,
    /** The number of this comparison. */
    round: uint,
    /** The number of commands that the `chain` digest covers. */
    commandCount: uint,
    /** The first key of the page, which is read at `revision`. */
    start: wire.copiedBytes,
    revision: uint,
    /** The majority's digests from an earlier round; null in the first round. */
    majority: nullable(tuple(fields({ round: uint, ...digests }))),
  }),
);

/** `capacity` is how much the node can store, as kv/quota.ts counts it; null in quarantine. */
export const digestReply = tuple(
  fields({ ...digests, capacity: nullable(tuple(fields({ bytes: uint, isDiskLow: bool }))) }),
);

export const profile = mapped(
  wire.sharedBytes,
  (value: Profile) => {
    const out = new ByteWriter();
    profileCodec.encode(out, value);
    return out.finish();
  },
  (bytes) => {
    const source = new ByteReader(bytes);
    const value = profileCodec.decode(source);
    source.end();
    return value;
  },
);

/** All change types are encoded with the same fields, and unused fields are empty. */
const memberChange = mapped(
  tuple(
    fields({
      type: oneOf(["add", "promote", "demote", "remove", "move", "claim", "describe"]),
      id: nodeId,
      peerUrl: text,
      incarnation: checked(text, (name) => name === "" || isPlainName(name), "not a name"),
      isJoining: bool,
      given: wire.optionalLast(profile),
    }),
  ),
  (change: MemberChange) => {
    return { peerUrl: "", incarnation: "", isJoining: false, ...change, given: change.profile };
  },
  ({ type, id, peerUrl, incarnation, isJoining, given }): MemberChange => {
    const named = { id, ...(given && { profile: given }) };
    if (type !== "add" && type !== "claim" && type !== "move") return { type, ...named };
    if (!isPeerUrl(peerUrl)) throw new MalformedError("not a URL");
    if (type === "move") return { type, ...named, peerUrl };
    const arrival = { ...named, peerUrl, incarnation };
    return type === "add" ? { type, ...arrival, isJoining } : { type, ...arrival };
  },
);

export const membershipRequest = tuple(
  variants({
    change: fields({ changes: list(memberChange, MEMBERS_MAX) }),
    /** Null selects the member with the longest log. */
    transfer: fields({ target: nullable(nodeId) }),
  }),
);

/** All rejections are encoded with the same fields. */
const changeRefusal = mapped(
  tuple(
    fields({
      refused: oneOf(["not_leader", "not_ready", "in_progress", "behind", "unsafe", "problem"]),
      problem: oneOf([
        ...(["exists", "url_taken", "unknown", "not_learner", "not_voter"] as const),
        ...(["named_twice", "no_voters", "too_many"] as const),
      ]),
      ids: list(nodeId, MEMBERS_MAX),
    }),
  ),
  (refusal: ChangeRefusal) => {
    const ids = "id" in refusal && refusal.id !== null ? [refusal.id] : [];
    return { problem: "exists" as const, ids, ...refusal };
  },
  ({ refused: why, problem, ids }): ChangeRefusal => {
    if (why === "problem") return { refused: why, problem, id: ids[0] ?? null };
    return why === "behind" || why === "unsafe" ? { refused: why, ids } : { refused: why };
  },
);

const transferResult = either(
  fields({ target: nodeId }),
  oneOf(["not_leader", "in_progress", "no_target"]),
  (result) => typeof result === "string",
);

export const memberReply = tuple(
  variants({
    changed: fields({ result: either(position, changeRefusal, (result) => "refused" in result) }),
    transferred: fields({ result: transferResult }),
  }),
);

const configuration = mapped(wire.sharedBytes, encodeConfiguration, decodeConfiguration);

export const originReply = tuple(
  variants({
    /** The replying node has no data either. `usesBackups`: it has yet to check its backups. */
    empty: fields({ usesBackups: bool }),
    /** The caller is a member of `cluster`. `isCallerNew`: it is not known to have run in it. */
    member: fields({ cluster: plainName, isCallerNew: bool }),
    /** The replying node belongs to a cluster that the caller's settings do not describe. */
    foreign: fields({}),
  }),
);
export type OriginReply = ValueOf<typeof originReply>;

export const joinReply = tuple(
  variants({
    /** The sender is the member `id` of this committed configuration. */
    joined: checked(
      fields({ cluster: plainName, id: nodeId, configuration }),
      (reply) => memberOf(reply.configuration, reply.id) !== undefined,
      "the sender is not a member",
    ),
    /** Another member, or a later attempt, may succeed. */
    later: fields({ why: text }),
    refused: fields({ why: text }),
  }),
);

export type JoinReply = ValueOf<typeof joinReply>;
export type ForwardReply = ValueOf<typeof forwardReply>;
export type CallRefused = Extract<ForwardReply, { readonly type: "refused" }>;
export type ReadIndexReply = ValueOf<typeof readIndexReply>;
export type HelloReply = ValueOf<typeof helloReply>;
export type IdentityClaim = ValueOf<typeof claim>;
export type ChunkReply = ValueOf<typeof chunkReply>;
export type DigestRequest = ValueOf<typeof digestRequest>;
export type DigestReply = ValueOf<typeof digestReply>;
export type Digests = Pick<DigestReply, "chain" | "page">;
export type MajorityDigests = NonNullable<DigestRequest["majority"]>;
export type Capacity = NonNullable<DigestReply["capacity"]>;
export type MembershipRequest = ValueOf<typeof membershipRequest>;
export type MemberReply = ValueOf<typeof memberReply>;

/** The maximum number of rows in a table of traffic. */
export const TRAFFIC_ROWS_MAX = 256;

export const trafficRequest = tuple(oneOf(["prefix", "client"]));

const trafficRow = tuple(
  fields({
    /** A byte string: see cluster/traffic.ts. */
    name: mapped(wire.sharedBytes, byteStringToBytes, (bytes): string => byteString(bytes)),
    reads: uint,
    writes: uint,
    readBytes: uint,
    writtenBytes: uint,
  }),
);
export const trafficReply = list(trafficRow, TRAFFIC_ROWS_MAX);
export type TrafficRow = ValueOf<typeof trafficRow>;
