/** Requests and replies of every peer call, in every form that they can take. */
import { configurationOf } from "../../../src/core/raft/membership.ts";
import { appendOf, heartbeatOf, n1, n2, n3 } from "./arbitrary.ts";
import { membershipRequests, memberReplies } from "./member-examples.ts";
import { REPORT } from "./report-example.ts";

const term = 7;
const large = 2 ** 53 - 1;
const bytes = (length: number) => Uint8Array.from({ length }, (_, at) => at % 256);
const message = (body: object) => [{ from: n1, to: n2, term, ...body }];
const refusals = [
  { type: "refused", term, reason: "not_leader", leader: n3 },
  { type: "refused", term, reason: "not_leader", leader: null },
  { type: "refused", term, reason: "busy", leader: n1 },
];
const positions = [2 ** 40, 2 ** 40 + 1].map((index) => ({ index, term }));
const hello = { name: n2, clientUrl: "http://127.0.0.1:4001" };
const digests = { chain: "0123456789abcdef", page: "fedcba9876543210" };
const question = { term, round: 5, commandCount: 700, start: bytes(40), revision: large };
const peerUrl = "http://a.test:2380";
const profile = {
  memberId: "8e9e05c52164694d",
  name: "nœud 1",
  peerUrls: [peerUrl, "http://b.test:2380"],
  clientUrls: ["https://a.test:2379"],
};
const withProfiles = [
  { type: "add", id: n1, peerUrl, incarnation: "", isJoining: false, profile },
  { type: "claim", id: n2, peerUrl, incarnation: "ab12", profile },
  { type: "describe", id: n3, profile },
  { type: "remove", id: "n4", profile },
];
const alone = configurationOf({ voters: [n1] });
const configuration = { ...alone, members: [{ ...alone.members[0], profile }] };

const renewal = {
  term: 7,
  timeoutMs: 5_000,
  client: "127.0.0.1",
  idempotencyKey: null,
  changesTtlAt: null,
};

/** The first reply of each call is valid for its first request. */
export const CALL_EXAMPLES = {
  messages: {
    request: [
      [appendOf(2, [bytes(20), bytes(0)]), heartbeatOf(2, 9)],
      [],
      [appendOf(0, [])],
      message({ type: "preVote", round: 1, lastIndex: 300, lastTerm: 6 }),
      message({ type: "preVoteResponse", round: 1, granted: true }),
      message({ type: "vote", lastIndex: 70_000, lastTerm: 6, isTransfer: true }),
      message({ type: "voteResponse", granted: false, time: undefined }),
      message({ type: "appended", matchIndex: 2 ** 32, hasWaiters: undefined }),
      message({ type: "appendRejected", prevIndex: 9, hint: 5, hintTerm: 3 }),
      message({
        type: "heartbeatResponse",
        readSeq: large,
        promise: undefined,
        receivedIndex: undefined,
      }),
      message({ type: "commit", commit: 200 }),
      message({ type: "higherTerm" }),
      message({ type: "appendedNonVoting", matchIndex: 4 }),
      message({ type: "recoveryRequest", incarnation: "0123456789abcdef01234567" }),
      message({ type: "timeoutNow" }),
      message({
        type: "heartbeatResponse",
        readSeq: 1,
        promise: { electionMs: 500, leaseMs: 490 },
        receivedIndex: 300,
      }),
      message({ type: "heartbeatResponse", readSeq: 1, promise: undefined, receivedIndex: 0 }),
    ],
    reply: [],
  },
  forward: {
    request: [[bytes(3), bytes(300)], []],
    reply: [{ type: "taken", term, positions }, ...refusals],
  },
  readIndex: {
    request: [
      { mayLease: false, confirmation: undefined },
      { mayLease: true, confirmation: undefined },
      { mayLease: false, confirmation: { term, epoch: 12, lastIndex: 300 } },
    ],
    reply: [
      { type: "confirmed", term, index: large, byLease: false },
      { type: "confirmed", term, index: 1, byLease: true },
      ...refusals,
    ],
  },
  hello: {
    request: [null],
    reply: [
      { ...hello, fresh: true, knowsAnother: false, silentMs: null },
      { ...hello, fresh: false, knowsAnother: true, silentMs: 70_000 },
    ],
  },
  vouch: { request: [{ id: n1, incarnation: "n1-first" }], reply: [true, false] },
  snapshot: {
    request: [{ term, name: "12-7.snap", bytes: 2 ** 40, offset: 2 ** 33, data: bytes(40) }],
    reply: [
      { type: "want", offset: 0 },
      { type: "want", offset: 2 ** 40 },
      { type: "refused", reason: "stale_term" },
      { type: "refused", reason: "not_wanted" },
      { type: "refused", reason: "no_space" },
    ],
  },
  members: {
    request: [...membershipRequests, { type: "change", changes: withProfiles }],
    reply: memberReplies,
  },
  digest: {
    request: [null, { round: 4, ...digests }, { round: 4, chain: null, page: null }].map(
      (majority) => ({ ...question, majority }),
    ),
    reply: [
      { ...digests, capacity: null },
      { ...digests, page: null, capacity: { bytes: 2 ** 40, isDiskLow: true } },
    ],
  },
  report: { request: [null], reply: [REPORT] },
  join: {
    request: [profile],
    reply: [
      { type: "joined", cluster: "c1", id: n1, configuration },
      { type: "later", why: "it has no leader" },
      { type: "refused", why: "no member has the peer URL" },
    ],
  },
  swap: { request: ["0123456789abcdef"], reply: [new Uint8Array(), Uint8Array.of(123, 125)] },
  traffic: {
    request: ["prefix", "client"],
    reply: [[], [{ name: "a/\xff/", reads: 1, writes: 2, readBytes: large, writtenBytes: 0 }]],
  },
  origin: {
    request: ["0123456789abcdef"],
    reply: [
      { type: "empty", usesBackups: true },
      { type: "member", cluster: "0123456789abcdef", isCallerNew: false },
      { type: "foreign" },
    ],
  },
  commitIndex: { request: [null], reply: [0, 2 ** 40] },
  catchUp: { request: [null], reply: [true, false] },
  lateWrites: { request: [true, false], reply: [true, false] },
  renew: {
    request: [
      [
        { ...renewal, author: "node", target: { type: "lease", id: "7" } },
        {
          ...renewal,
          author: { user: "ann", authRevision: 3 },
          idempotencyKey: "k1",
          changesTtlAt: large,
          target: { type: "lock", name: "é/1", token: large, ttlMs: 15_000 },
        },
        { ...renewal, author: null, changesTtlAt: "any", target: { type: "lease", id: "8" } },
      ],
    ],
    reply: [
      [
        { type: "lease", ttlMs: 10_000, deadline: large, isTtlLease: false },
        { type: "lock", key: "locks/a/\xff", owner: "é" },
        { type: "failed", code: "PERMISSION_DENIED", message: "é may not", retryable: false },
      ],
      [{ type: "ended" }, { type: "again" }, { type: "otherTtl", modRevision: large }],
    ],
  },
};
