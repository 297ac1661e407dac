/** etcd's membership API, on in-process nodes. */
import { createHash } from "node:crypto";
import { afterEach, expect, test } from "vitest";
import { JoinHandler } from "../../../src/service/members/join-handler.ts";
import {
  clusterIdFromEtcdId,
  etcdClusterId,
  memberIdOf,
} from "../../../src/service/members/member-ids.nodejs.ts";
import { Backend } from "../../../src/etcd/api/backend.ts";
import { clusterHandlers } from "../../../src/etcd/api/cluster.ts";
import { maintenanceHandlers } from "../../../src/etcd/api/maintenance.ts";
import { decodeConfiguration, encodeConfiguration } from "../../../src/core/raft/membership.ts";
import { truncatedProfile } from "../../../src/core/raft/profile.ts";
import { convertedMemberIdentity } from "../../../src/server/bootstrap/swap/converted-membership.ts";
import { Gate } from "../../../src/service/gate.ts";
import { Lab, type LabOptions, within } from "../../service/lab.ts";

let lab: Lab | null = null;
afterEach(() => lab?.close());

const [urlA, urlB] = ["http://a.test:2380", "http://b.test:2380"];

async function start(names: readonly string[], options: LabOptions = {}, stableLeaderMs = 0) {
  lab = await Lab.start(names, options);
  const leader = await lab.leader();
  const gate = new Gate();
  gate.serve(leader.service);
  const settings = { checksQuorumOnAdd: true, maxLearners: 1 };
  const backend = new Backend({ gate, cluster: () => "c1", settings });
  const handlers = { ...clusterHandlers(backend, stableLeaderMs), ...maintenanceHandlers(backend) };
  const invoke = (method: string, request: object) => handlers[method](request, { call: within() });
  const add = async (peerURLs = [urlA], isLearner = true) =>
    (await invoke("memberAdd", { peerURLs, isLearner })).member;
  /** `listening`: the incarnation of the node that listens at the member's URL. */
  const join = (from: string, incarnation: string, listening = incarnation) => {
    const joins = new JoinHandler({
      self: { id: leader.id, cluster: "c1" },
      members: leader.service.members,
      store: leader.store,
      timeouts: leader.service.timeouts,
      catchUp: async () => true,
      vouch: async (_peer, claim) => claim.incarnation === listening,
    });
    const profile = truncatedProfile({ name: from, clientUrls: ["http://x", "http://y"] });
    return joins.admit({ from, incarnation, peerUrl: urlA }, profile);
  };
  return { leader, backend, invoke, add, join };
}

test("initial members keep their ids, and a re-added member gets a new id", async () => {
  const { leader, backend, invoke, add } = await start(["n1"]);
  const released = createHash("sha256").update("c1 n1").digest().readBigUInt64BE();
  const first = await add([urlB, urlA]);
  expect(first).toMatchObject({ name: "", peerURLs: [urlA, urlB], clientURLs: [] });
  await invoke("memberRemove", { ID: first.ID });
  expect((await add()).ID).not.toBe(first.ID);
  await expect(invoke("memberRemove", { ID: first.ID })).rejects.toThrow("member not found");
  const profile = truncatedProfile({ name: "n1", clientUrls: ["http://x"] });
  await leader.service.members.change([{ type: "describe", id: "n1", profile }], within());
  expect(backend.header().memberId).toBe(released);
});

test("a node can join with any name, but only from a peer URL that was added", async () => {
  const { backend, add, join } = await start(["n1"]);
  expect(await join("mine", "first")).toMatchObject({ type: "refused" });
  const { ID } = await add();
  expect(await join("mine", "forged", "first")).toMatchObject({ type: "later" });
  expect(backend.members().find((member) => member.ID === ID)?.name).toBe("");
  const joined = await join("mine", "first");
  expect(joined).toMatchObject({ type: "joined", id: "mine" });
  expect(backend.members()).toContainEqual({
    ID,
    name: "mine",
    peerURLs: [urlA],
    clientURLs: ["http://x", "http://y"],
    isLearner: true,
  });
  // A retry gets the same response. So does a new data directory, which then detects that it must
  // recover.
  expect([await join("mine", "first"), await join("other", "second")]).toEqual([joined, joined]);
  expect(await join("mine", "forged", "first")).toMatchObject({ type: "later" });
});

test("two members can have the same name", async () => {
  const { backend, add, join } = await start(["n1"]);
  await add();
  expect((await join("n1", "first")).id).toMatch(/^n1-[0-9a-f]{16}$/);
  expect(backend.members().map(({ name }) => name)).toEqual(["n1", "n1"]);
});

test("invalid changes fail with etcd's errors", async () => {
  const { backend, invoke, add } = await start(["n1"], {}, 1);
  const { ID } = await add([urlA, urlB]);
  const voter = await add(["http://c.test:2380"], false);
  expect(voter.isLearner).toBe(false);
  const cases = [
    [() => add([]), "given member URLs are invalid"],
    [() => add([urlA, "http://d.test/path"]), "given member URLs are invalid"],
    [() => add([urlB]), "Peer URLs already exists"],
    [() => add(["http://d.test:2380"]), "too many learner members"],
    [() => add(["http://d.test:2380"], false), "not enough started members"],
    [() => invoke("memberUpdate", { ID: voter.ID, peerURLs: [urlB] }), "Peer URLs already exists"],
    [() => invoke("memberUpdate", { ID: 1n, peerURLs: [urlB] }), "member not found"],
    [() => invoke("memberPromote", { ID }), "in sync with leader"],
    [() => invoke("memberPromote", { ID: voter.ID }), /can only promote a learner member$/],
    [() => invoke("memberRemove", { ID: backend.idOf("n1") }), "not enough started members"],
    [() => invoke("moveLeader", { targetID: ID }), "bad leader transferee"],
  ];
  for (const [request, text] of cases) await expect(request()).rejects.toThrow(text);
  const { members } = await invoke("memberUpdate", { ID, peerURLs: [urlB] });
  expect(members).toContainEqual(expect.objectContaining({ ID, peerURLs: [urlB] }));
});

test("MoveLeader responds without a header, as in etcd", async () => {
  const { backend, invoke } = await start(["n1"], {}, 1);
  expect((await invoke("moveLeader", { targetID: backend.idOf("n1") })).header).toBeUndefined();
});

test("a voter that is down blocks member additions, and can be removed immediately", async () => {
  const { leader, backend, invoke, add } = await start(["n1", "n2", "n3"], {}, 1);
  const down = await lab.follower();
  const profile = truncatedProfile({ name: "down", clientUrls: ["http://x"] });
  // An operator's change waits while a member's profile update is uncommitted.
  const changes = [
    { type: "describe", id: down.id, profile },
    { type: "move", id: down.id, peerUrl: urlB },
  ];
  await Promise.all(changes.map((each) => leader.service.members.change([each], within())));
  lab.cut(down.id);
  await expect(add()).rejects.toThrow("unhealthy cluster");
  const { ID } = backend.members().find(({ name }) => name === "down");
  const early = clusterHandlers(backend, Number.POSITIVE_INFINITY);
  await early.memberRemove({ ID }, { call: within() });
  expect((await invoke("memberList", { linearizable: true })).members).toHaveLength(2);
});

test("a cluster that is converted from etcd keeps all ids, names and URLs", () => {
  const members = ["a b", "same", "same", ""].map((name, at) => ({
    id: 2n ** 63n + BigInt(at),
    name,
    peerUrls: [`http://m${at}.test:2380`],
    clientUrls: name === "" ? [] : [`http://m${at}.test:2379`],
    isLearner: name === "",
  }));
  const found = (memberId: bigint) =>
    convertedMemberIdentity({ cluster: clusterIdFromEtcdId(5n, "data"), memberId, members });
  const { cluster, bootstrap } = found(members[0].id);
  const stored = decodeConfiguration(encodeConfiguration(bootstrap));
  expect(etcdClusterId(cluster)).toBe(5n);
  for (const { id, name, clientUrls, isLearner } of members) {
    const identity = found(id);
    const member = stored.members.find((each) => each.id === identity.id);
    expect(identity.cluster).toBe(cluster);
    expect(memberIdOf(cluster, member)).toBe(id);
    expect(member.profile).toMatchObject({ name, clientUrls });
    expect(stored.learners.includes(member.id)).toBe(isLearner);
  }
  expect(() => found(1n)).toThrow("is not a member");
});
