/** What operators ask by etcd's API, of nodes in one process. */
import { create } from "@bufbuild/protobuf";
import { afterEach, expect, test } from "vitest";
import { Backend } from "../../src/etcd/backend.ts";
import { clusterHandlers } from "../../src/etcd/cluster.ts";
import type { CallContext } from "../../src/etcd/exchange.ts";
import { maintenanceHandlers } from "../../src/etcd/maintenance.ts";
import {
  AlarmRequest_AlarmAction as Action,
  AlarmRequestSchema,
  AlarmType,
  MemberAddRequestSchema,
  MemberRemoveRequestSchema,
} from "../../src/etcd/proto/etcd_pb.ts";
import { Gate } from "../../src/service/gate.ts";
import { failure, Lab, type LabNode, putOf, within } from "../service/lab.ts";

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

test("voters change only after some time with one leader, but learners may go", async () => {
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

test("a node alone gets others at once", async () => {
  lab = await Lab.start(["n1"]);
  const handlers = clusterHandlers(backendOf(await lab.leader()), LONG_MS);
  expect((await handlers.memberAdd(added, context())).members).toHaveLength(2);
});

test("an alarm that was disarmed comes back with the next refused write", async () => {
  lab = await Lab.start(["n1"]);
  const leader = await lab.leader();
  const backend = backendOf(leader);
  const memberID = backend.idOf("n1");
  const alarm = AlarmType.NOSPACE;
  const handlers = maintenanceHandlers(backend);
  const ask = async (action: Action) => {
    const request = create(AlarmRequestSchema, { action, memberID, alarm });
    return (await handlers.alarm(request, context())).alarms;
  };
  expect(await ask(Action.GET)).toEqual([]);
  await leader.service.write({ type: "quota", bytes: 0, isDiskLow: false }, within());
  expect(await ask(Action.DEACTIVATE)).toEqual([{ memberID, alarm }]);
  expect([await ask(Action.GET), await ask(Action.DEACTIVATE)]).toEqual([[], []]);
  const refused = await failure(leader.service.write(putOf("k", "v"), within()));
  expect(refused).toMatchObject({ code: "NO_SPACE" });
  expect(await ask(Action.GET)).toEqual([{ memberID, alarm }]);
});
