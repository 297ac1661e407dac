/** Operator requests through etcd's API, on in-process nodes. */
import { create } from "@bufbuild/protobuf";
import { afterEach, expect, test } from "vitest";
import { Backend } from "../../../src/etcd/api/backend.ts";
import { clusterHandlers } from "../../../src/etcd/api/cluster.ts";
import type { CallContext } from "../../../src/etcd/api/exchange.ts";
import { maintenanceHandlers } from "../../../src/etcd/api/maintenance.ts";
import {
  AlarmRequest_AlarmAction as Action,
  AlarmRequestSchema,
  AlarmType,
  MemberAddRequestSchema,
  MemberRemoveRequestSchema,
} from "../../../src/etcd/proto/etcd_pb.ts";
import { Gate } from "../../../src/service/gate.ts";
import { failure, Lab, type LabNode, putOf, within } from "../../service/lab.ts";

let lab: Lab;
afterEach(() => lab.close());

const LONG_MS = 3_600_000;
const nothing = () => {};
const context = (): CallContext => {
  const call = within(15_000);
  return { call, needsLeader: false, onClose: nothing };
};
const added = create(MemberAddRequestSchema, { peerURLs: ["http://n9.test:5001"] });

function backendOf({ service }: LabNode): Backend {
  const gate = new Gate();
  gate.serve(service);
  return new Backend({ gate, cluster: () => "c1" });
}

test("voter changes require a stable leader, but removing a learner does not", async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  const leader = await lab.leader();
  const backend = backendOf(leader);
  const early = clusterHandlers(backend, LONG_MS);
  const late = clusterHandlers(backend, 0);
  const unhealthy = { message: "etcdserver: unhealthy cluster" };
  const remove = (name: string) => create(MemberRemoveRequestSchema, { ID: backend.idOf(name) });
  const other = (await lab.follower()).id;

  expect(await failure(early.memberAdd(added, context()))).toMatchObject(unhealthy);
  expect(await failure(early.memberRemove(remove(other), context()))).toMatchObject(unhealthy);
  await late.memberAdd(create(MemberAddRequestSchema, { ...added, isLearner: true }), context());
  const { members } = await early.memberRemove(remove("n9.test-5001"), context());
  expect(members).toHaveLength(3);
  expect((await late.memberRemove(remove(other), context())).members).toHaveLength(2);
});

test("a single-node cluster can add a member immediately", async () => {
  lab = await Lab.start(["n1"]);
  const handlers = clusterHandlers(backendOf(await lab.leader()), LONG_MS);
  expect((await handlers.memberAdd(added, context())).members).toHaveLength(2);
});

function callAlarm(node: LabNode, request: object) {
  const handlers = maintenanceHandlers(backendOf(node));
  return handlers
    .alarm(create(AlarmRequestSchema, request), context())
    .then(({ alarms }) => alarms);
}

test("a refused write raises NOSPACE, and any node can list and disarm alarms", async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  const [leader, follower] = [await lab.leader(), await lab.follower()];
  const raised = { memberID: backendOf(leader).idOf(leader.id), alarm: AlarmType.NOSPACE };
  await leader.service.write(putOf("k", "v"), within());
  const bytes = leader.store.usedBytes + 1;
  await leader.service.write({ type: "quota", bytes, isDiskLow: false }, within());
  expect(await callAlarm(follower, {})).toEqual([]);
  for (let round = 0; round < 2; round++) {
    const refused = await failure(leader.service.write(putOf("l", "v"), within()));
    expect(refused).toMatchObject({ code: "NO_SPACE" });
    expect(await callAlarm(follower, {})).toEqual([raised]);
    expect(await callAlarm(follower, { alarm: AlarmType.CORRUPT })).toEqual([]);
    expect(await callAlarm(follower, { action: Action.DEACTIVATE, ...raised })).toEqual([raised]);
    expect(await callAlarm(leader, {})).toEqual([]);
  }

  for (const [alarm, code, name] of [
    [AlarmType.NOSPACE, "NO_SPACE", "NOSPACE"],
    [AlarmType.CORRUPT, "CORRUPT", "CORRUPT"],
  ]) {
    await leader.service.write({ type: "quota", bytes: 1e12, isDiskLow: false }, within());
    const own = { memberID: 2n ** 64n - 1n, alarm };
    expect(await callAlarm(leader, { action: Action.ACTIVATE, ...own })).toEqual([own]);
    expect(await failure(follower.service.write(putOf("l", "v"), within()))).toMatchObject({
      code,
    });
    const { errors } = await maintenanceHandlers(backendOf(follower)).status({}, context());
    expect(errors).toEqual([`memberID:${own.memberID} alarm:${name}`]);
    expect(await callAlarm(follower, { action: Action.DEACTIVATE, ...own })).toEqual([own]);
    await leader.service.write(putOf("l", "v"), within());
  }
});
