/** Calls every method of the etcd API, in states that give each response field a value. */
import type { JsonObject } from "@bufbuild/protobuf";
import { Election } from "../../../../src/etcd/proto/election_pb.ts";
import {
  Auth,
  Cluster,
  KV,
  Lease,
  Maintenance,
  Watch,
} from "../../../../src/etcd/proto/etcd_pb.ts";
import { Lock } from "../../../../src/etcd/proto/lock_pb.ts";
import { freePorts } from "../../../support/ports.ts";
import { until } from "../../../support/until.ts";
import { Survey } from "./survey.ts";
import type { Transport } from "./transports.ts";

/** The client URLs of an empty cluster with two members. */
export interface Urls {
  readonly leader: string;
  readonly learner: string;
}

const LEASE = "7";
const ALL = { key: btoa("\0"), range_end: btoa("\0") };
/** A watch needs two fragments for three such values. */
const LARGE_BYTES = 750_000;

export async function tour(transport: Transport, { leader, learner }: Urls): Promise<Survey> {
  const survey = new Survey(transport, leader);
  await survey.step(Lease.method.leaseGrant, { ID: LEASE, TTL: 3_600 });
  for (const visit of [keys, watches, locks, leases, maintenance, users]) await visit(survey);
  await members(survey, learner);
  return survey;
}

function putOf(key: string, value = "v"): JsonObject {
  return { key: btoa(key), value: btoa(value), lease: LEASE, prev_kv: true };
}

async function keys(survey: Survey): Promise<void> {
  const { put, range, rangeStream, deleteRange, txn } = KV.method;
  const deleteOf = (key: string) => ({ key: btoa(key), prev_kv: true });
  const operations = (written: string, deleted: string) => [
    { request_range: { ...ALL, limit: 1 } },
    { request_put: putOf(written) },
    { request_delete_range: deleteOf(deleted) },
  ];
  await survey.step(range, ALL, { label: "of an empty store" });
  await survey.step(Maintenance.method.hashKV, {}, { label: "of an empty store" });
  await survey.step(Maintenance.method.hash, {}, { label: "of an empty store" });
  for (const key of "abcdea") await survey.step(put, putOf(key));
  for (const method of [range, rangeStream]) {
    await survey.step(method, { ...ALL, limit: 1 });
    for (const label of ["keys_only", "count_only", "serializable"]) {
      await survey.step(method, { ...ALL, [label]: true }, { label });
    }
  }
  const nested = { request_txn: { success: operations("c", "d") } };
  await survey.step(txn, { success: [...operations("a", "b"), nested] });
  await survey.step(txn, { success: [{ request_range: ALL }] }, { label: "that only reads" });
  await survey.step(deleteRange, deleteOf("e"));
  await survey.step(deleteRange, deleteOf("e"), { label: "of nothing" });
}

async function watches(survey: Survey): Promise<void> {
  const create = (options: JsonObject = {}) => ({
    create_request: { ...ALL, watch_id: 5, prev_kv: true, ...options },
  });
  const watch = (label: string, requests: JsonObject[], isLast: (last: JsonObject) => boolean) =>
    survey.step(Watch.method.watch, requests, { label, isLast });
  const isComplete = ({ created, fragment }: JsonObject) => !created && !fragment;
  const isCanceled = ({ canceled }: JsonObject) => canceled === true;
  const overwritten = await survey.step(KV.method.put, putOf("a"));
  const fromPut = create({ start_revision: overwritten.header.revision });
  await watch("of a put", [fromPut], isComplete);
  await watch("with progress", [create(), { progress_request: {} }], isComplete);
  await watch("that is canceled", [create(), { cancel_request: { watch_id: 5 } }], isCanceled);
  await watch("that is refused", [create({ start_revision: -1 })], isCanceled);
  const large = "v".repeat(LARGE_BYTES);
  for (const key of "xyz") await survey.step(KV.method.put, putOf(key, large), { label: "large" });
  const range = { ...ALL, key: btoa("x") };
  const { revision } = (await survey.step(KV.method.deleteRange, range, { label: "large" })).header;
  await watch("in fragments", [create({ start_revision: revision, fragment: true })], isComplete);
  await survey.step(KV.method.compact, { revision, physical: true });
  await watch("that is compacted", [fromPut], isCanceled);
}

async function locks(survey: Survey): Promise<void> {
  const [name, value] = [btoa("name"), btoa("v")];
  const { key } = await survey.step(Lock.method.lock, { name, lease: LEASE });
  await survey.step(Lock.method.unlock, { key });
  const { leader } = await survey.step(Election.method.campaign, { name, lease: LEASE, value });
  await survey.step(Election.method.proclaim, { leader, value });
  await survey.step(Election.method.leader, { name });
  await survey.step(Election.method.observe, { name }, { isLast: () => true });
  await survey.step(Election.method.resign, { leader });
}

async function leases(survey: Survey): Promise<void> {
  const { leaseKeepAlive, leaseTimeToLive, leaseLeases, leaseRevoke } = Lease.method;
  await survey.step(leaseKeepAlive, { ID: LEASE });
  await survey.step(leaseTimeToLive, { ID: LEASE, keys: true });
  await survey.step(leaseLeases);
  await survey.step(leaseRevoke, { ID: LEASE });
  for (const method of [leaseKeepAlive, leaseTimeToLive]) {
    await survey.step(method, { ID: LEASE }, { label: "after the end" });
  }
}

async function maintenance(survey: Survey): Promise<void> {
  const { alarm, status, snapshot, hash, hashKV, defragment, moveLeader } = Maintenance.method;
  const { leader } = await survey.step(status);
  for (const method of [snapshot, hash, hashKV, defragment]) await survey.step(method);
  await survey.step(moveLeader, { targetID: leader });
  await survey.step(Maintenance.method.downgrade, { action: "VALIDATE", version: "3.6" });
  const noSpace = { memberID: leader, alarm: "NOSPACE" };
  await survey.step(alarm, { ...noSpace, action: "ACTIVATE" }, { label: "on" });
  await survey.step(alarm);
  await survey.step(status, {}, { label: "with an alarm" });
  await survey.step(alarm, { ...noSpace, action: "DEACTIVATE" }, { label: "off" });
}

async function users(survey: Survey): Promise<void> {
  const { method } = Auth;
  const root = { name: "root", password: "secret" };
  const role = "app";
  await survey.step(method.authStatus, {}, { label: "without users" });
  await survey.step(method.userAdd, root);
  await survey.step(method.userChangePassword, root);
  for (const name of ["root", role]) {
    await survey.step(method.roleAdd, { name });
    await survey.step(method.userGrantRole, { user: root.name, role: name });
  }
  const perm = { permType: "WRITE", ...ALL };
  await survey.step(method.roleGrantPermission, { name: role, perm });
  await survey.step(method.roleGet, { role });
  await survey.step(method.roleGet, { role: "root" }, { label: "of root" });
  await survey.step(method.userGet, { name: root.name });
  for (const each of [method.roleList, method.userList, method.authEnable]) await survey.step(each);
  const { token } = await survey.step(method.authenticate, root);
  await survey.step(method.authStatus, {}, { token });
  await survey.step(method.authDisable, {}, { token });
  await survey.step(method.roleRevokePermission, { role, ...ALL });
  await survey.step(method.userRevokeRole, { name: root.name, role });
  await survey.step(method.roleDelete, { role });
  await survey.step(method.userDelete, { name: root.name });
}

async function members(survey: Survey, learner: string): Promise<void> {
  const { memberList, memberPromote, memberAdd, memberUpdate, memberRemove } = Cluster.method;
  const atLearner = { label: "of a learner", url: learner };
  const { header } = await survey.step(Maintenance.method.status, {}, atLearner);
  await survey.step(memberList);
  await until("the learner has caught up", async () => {
    return (await survey.step(memberPromote, { ID: header.member_id })) !== undefined;
  });
  const [first, second] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const { member } = await survey.step(memberAdd, { peerURLs: [first], isLearner: true });
  await survey.step(memberUpdate, { ID: member.ID, peerURLs: [second] });
  await survey.step(memberRemove, { ID: member.ID });
}
