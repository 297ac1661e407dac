/** Every message that lists the members can be decoded for the largest allowed cluster. */
import { expect, test } from "vitest";
import { PEER_URL_CHARS_MAX } from "../../../src/lib/url.nodejs.ts";
import { initialConfiguration, MEMBERS_MAX } from "../../../src/core/raft/membership.ts";
import { truncatedProfile } from "../../../src/core/raft/profile.ts";
import { asIndex, asTerm, type ClusterTime, type NodeId } from "../../../src/core/raft/types.ts";
import { snapshotBytes, SnapshotScanner } from "../../../src/core/storage/snapshot-format.ts";
import { PEER_CALLS } from "../../../src/net/peer/wire/peer-calls.ts";
import { REPLY_BODY_BYTES_MAX } from "../../../src/net/peer/wire/protocol.ts";
import { REPORT } from "./report-example.ts";

const members = Array.from({ length: MEMBERS_MAX }, (_, at) => ({
  id: String(at).padStart(128, "0") as NodeId,
  peerUrl: `http://h${at}`.padEnd(PEER_URL_CHARS_MAX, "x"),
  incarnation: "i".repeat(64),
  epoch: asIndex(2 ** 50),
  isJoining: false,
  profile: truncatedProfile({
    memberId: "f".repeat(16),
    name: "n".repeat(1024),
    peerUrls: ["p".repeat(1024), "too much"],
    clientUrls: ["c".repeat(1024)],
  }),
}));

test("a snapshot and a join reply can hold the largest configuration", () => {
  const urls = new Map(members.map(({ id, peerUrl }) => [id, peerUrl]));
  const configuration = { ...initialConfiguration(urls), members };
  const meta = { index: asIndex(1), term: asTerm(1), time: 0 as ClusterTime, configuration };
  const scanner = new SnapshotScanner();
  for (const bytes of snapshotBytes(meta, [].values())) scanner.push(bytes);
  expect(scanner.finish()).toEqual(meta);
  const joined = { type: "joined", cluster: "c".repeat(64), id: members[0].id, configuration };
  expect(PEER_CALLS.join.reply.encode(joined).length).toBeLessThan(REPLY_BODY_BYTES_MAX);
});

test("the leader's report fits the reply size limit", () => {
  const report = {
    ...REPORT,
    members: members.map(({ id: name, peerUrl }) => ({ name, peerUrl })),
    followers: members.map(({ id: name }) => ({ name, lag: 2 ** 50, heardMs: Math.PI })),
  };
  expect(PEER_CALLS.report.reply.encode(report).length).toBeLessThan(REPLY_BODY_BYTES_MAX);
});

test("a request to move all members fits the request size limit", () => {
  const changes = members.map(({ id, peerUrl }) => ({ type: "move", id, peerUrl }) as const);
  const { request, bytesMax } = PEER_CALLS.members;
  const body = request.encode({ type: "change", changes });
  expect(body.length).toBeLessThan(bytesMax);
  expect(request.decode(body)).toEqual({ type: "change", changes });
});
