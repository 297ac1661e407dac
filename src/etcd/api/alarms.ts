/**
 * Maps the cluster's alarms to etcd's Alarm API.
 *
 * Unlike etcd, a node without a leader lists the alarms that it knows.
 */
import type { Alarm } from "../../core/kv/alarms.ts";
import type { NodeId } from "../../core/raft/types.ts";
import type { Call } from "../../net/request/call.ts";
import type { Backend } from "./backend.ts";
import {
  type AlarmMember,
  type AlarmRequest,
  AlarmRequest_AlarmAction as Action,
  AlarmType,
} from "../proto/etcd_pb.ts";

type EtcdAlarm = Pick<AlarmMember, "memberID" | "alarm">;

/** Resolves to the alarms that the request listed, raised or disarmed. */
export async function serveAlarm(
  backend: Backend,
  { action, memberID, alarm: type }: AlarmRequest,
  call: Call,
): Promise<EtcdAlarm[]> {
  const { alarms, permissions } = backend.service;
  const before = await alarms.list(call);
  if (action === Action.GET) {
    const all = etcdAlarms(backend, before);
    return all.filter(({ alarm }) => type === AlarmType.NONE || alarm === type);
  }
  permissions.requireOperator(call);
  const isSelected = (each: Alarm) => {
    const found = etcdAlarm(backend, each);
    return found.memberID === memberID && found.alarm === type;
  };
  if (action === Action.DEACTIVATE) {
    const selected = before.filter(isSelected);
    for (const each of selected) await alarms.change({ ...each, isOn: false }, call);
    return etcdAlarms(backend, selected);
  }
  const isKnown = type === AlarmType.NOSPACE || type === AlarmType.CORRUPT;
  if (action !== Action.ACTIVATE || !isKnown) return [];
  const kind = type === AlarmType.NOSPACE ? "noSpace" : "corrupt";
  await alarms.change({ kind, member: String(memberID), neededBytes: 0, isOn: true }, call);
  return etcdAlarms(backend, alarms.active.filter(isSelected));
}

/** The active alarms, as `Status.errors` lists them. */
export function alarmTexts(backend: Backend): string[] {
  return etcdAlarms(backend, backend.service.alarms.active).map(({ memberID, alarm }) => {
    return `memberID:${memberID} alarm:${alarm === AlarmType.CORRUPT ? "CORRUPT" : "NOSPACE"}`;
  });
}

/** Removes duplicates, because an operator and a node may both have raised the same alarm. */
function etcdAlarms(backend: Backend, alarms: readonly Alarm[]): EtcdAlarm[] {
  const all = alarms.map((each) => etcdAlarm(backend, each));
  return [...new Map(all.map((each) => [`${each.memberID} ${each.alarm}`, each])).values()];
}

function etcdAlarm(backend: Backend, { kind, member }: Alarm): EtcdAlarm {
  return {
    memberID:
      kind === "refused" ? backend.idOf(member as NodeId) : BigInt.asUintN(64, BigInt(member)),
    alarm: kind === "corrupt" ? AlarmType.CORRUPT : AlarmType.NOSPACE,
  };
}
