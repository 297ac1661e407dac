/**
 * The alarms of etcd's API. They are in the replicated state, so that every node lists the same
 * ones, and any node can disarm them.
 *
 * ```
 * change = 1 to raise or 0 to disarm (u8), kind (u8), member (sized), neededBytes (varint)
 * alarm  = kind (u8), member (sized), neededBytes (varint), raisedAt (varint)
 * ```
 */
import { byteCodecs, checked, merged } from "../../lib/codec.ts";
import type { Alarm, AlarmChange, Quota } from "./commands/command-types.ts";
import { FIXED_RULES } from "./rules.ts";

/**
 * Operators raise `noSpace`, which blocks writes that add data, and `corrupt`, which blocks all
 * writes. `refused` only reports that a write failed for lack of space, and clears itself. `import`
 * (format 4) locks out other key changes during an import. It expires unless renewed, and etcd's
 * API does not list it.
 */
const KINDS = ["noSpace", "corrupt", "refused", "import"] as const;

export type { Alarm, AlarmChange };

export interface RaisedAlarm extends Alarm {
  /** The cluster time at which the alarm was raised. */
  readonly raisedAt: number;
}

export function hasAlarm(alarms: readonly Alarm[], kind: Alarm["kind"]): boolean {
  return alarms.some((each) => each.kind === kind);
}

/** Whether nodes, not operators, raise this kind. At most one alarm of such a kind exists. */
function isRaisedByNode(kind: Alarm["kind"]): boolean {
  return kind === "refused" || kind === "import";
}

/** Returns the alarms after a change. A new alarm is ignored if the list is full. */
export function applyAlarmChange(
  alarms: readonly RaisedAlarm[],
  { isOn, kind, member, neededBytes }: AlarmChange,
  time: number,
): readonly RaisedAlarm[] {
  const others = alarms.filter(
    (each) => each.kind !== kind || (!isRaisedByNode(kind) && each.member !== member),
  );
  if (!isOn || others.length >= FIXED_RULES.alarmsMax) return others;
  return [...others, { kind, member, neededBytes, raisedAt: time }];
}

/**
 * The cluster time before which a `refused` alarm does not clear. With `keepsHistory`, operators
 * follow etcd's procedure (compact, then disarm), and scripts expect the alarm to still exist.
 */
export function minAlarmEnd({ raisedAt }: RaisedAlarm, quota: Quota): number {
  return raisedAt + (quota.keepsHistory ? FIXED_RULES.alarmLingerMs : 0);
}

/** Filters out the alarms that have expired or cleared at this cluster time. */
export function activeAlarms(
  alarms: readonly RaisedAlarm[],
  { quota, usedBytes }: { readonly quota: Quota; readonly usedBytes: number },
  time: number,
): readonly RaisedAlarm[] {
  return alarms.filter((each) => {
    if (each.kind === "import") return time < each.raisedAt + FIXED_RULES.importLockMs;
    const isShort = quota.isDiskLow || usedBytes + each.neededBytes > quota.bytes;
    const lingers = quota.keepsHistory === true && time < minAlarmEnd(each, quota);
    return each.kind !== "refused" || isShort || lingers;
  });
}

const INVALID_MEMBER = "an alarm has an invalid member";

/** Returns an error message if the alarm's member id is invalid, otherwise null. */
export function validateAlarm({ kind, member }: Alarm): string | null {
  const isValid = (isRaisedByNode(kind) ? /^[!-~]{1,256}$/ : /^\d{1,20}$/).test(member);
  return isValid ? null : INVALID_MEMBER;
}

const { fields, number, oneOf, text } = byteCodecs();
const isOn = oneOf<boolean>([false, true], "a change of alarms with flags");
const alarm = checked(
  fields({ kind: oneOf(KINDS, "an alarm of kind"), member: text, neededBytes: number }),
  (each) => validateAlarm(each) === null,
  INVALID_MEMBER,
);

export const alarmChangeCodec = merged(fields({ isOn }), alarm);
export const raisedAlarmCodec = merged(alarm, fields({ raisedAt: number }));
