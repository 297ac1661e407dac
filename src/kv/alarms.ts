/**
 * The alarms of etcd's API. They are in the replicated state, so that every node lists the same
 * ones, and any node can disarm them.
 *
 * ```
 * change = 1 to raise or 0 to disarm (u8), kind (u8), member (sized), neededBytes (varint)
 * alarm  = kind (u8), member (sized), neededBytes (varint), raisedAt (varint)
 * ```
 */
import { byteCodecs, checked, merged } from "../lib/codec.ts";
import type { Alarm, AlarmChange, Quota } from "./commands/command-types.ts";
import { FIXED } from "./rules.ts";

/**
 * Operators raise the first two: `noSpace` refuses writes that add data, and `corrupt` all writes.
 * `refused` only reports that a write was refused for lack of space, and ends by itself.
 * `import` is the lock of a running import, from format 4 on. It refuses other changes of keys,
 * ends unless it is renewed, and is not shown as an alarm of etcd.
 */
const KINDS = ["noSpace", "corrupt", "refused", "import"] as const;

export type { Alarm, AlarmChange };

export interface RaisedAlarm extends Alarm {
  /** In cluster time. */
  readonly raisedAt: number;
}

export function hasAlarm(alarms: readonly Alarm[], kind: Alarm["kind"]): boolean {
  return alarms.some((each) => each.kind === kind);
}

/** Nodes raise these, and there is at most one of each. */
export function isRaisedByNode(kind: Alarm["kind"]): boolean {
  return kind === "refused" || kind === "import";
}

/** An alarm beyond the limit is not raised. */
export function changedAlarms(
  alarms: readonly RaisedAlarm[],
  { isOn, kind, member, neededBytes }: AlarmChange,
  time: number,
): readonly RaisedAlarm[] {
  const others = alarms.filter(
    (each) => each.kind !== kind || (!isRaisedByNode(kind) && each.member !== member),
  );
  if (!isOn || others.length >= FIXED.alarmsMax) return others;
  return [...others, { kind, member, neededBytes, raisedAt: time }];
}

/**
 * Where history is kept, operators follow the steps for etcd: compact, then disarm. Scripts expect
 * the alarm at that last step, so it stays at least until this cluster time.
 */
export function lingersUntil({ raisedAt }: RaisedAlarm, quota: Quota): number {
  return raisedAt + (quota.keepsHistory ? FIXED.alarmLingerMs : 0);
}

/** Without those that have ended by this cluster time. */
export function activeAlarms(
  alarms: readonly RaisedAlarm[],
  { quota, usedBytes }: { readonly quota: Quota; readonly usedBytes: number },
  time: number,
): readonly RaisedAlarm[] {
  return alarms.filter((each) => {
    if (each.kind === "import") return time < each.raisedAt + FIXED.importLockMs;
    const isShort = quota.isDiskLow || usedBytes + each.neededBytes > quota.bytes;
    const lingers = quota.keepsHistory === true && time < lingersUntil(each, quota);
    return each.kind !== "refused" || isShort || lingers;
  });
}

const INVALID_MEMBER = "an alarm has an invalid member";

/** Null: the member of the alarm is valid. */
export function problemOfAlarm({ kind, member }: Alarm): string | null {
  const isValid = (isRaisedByNode(kind) ? /^[!-~]{1,256}$/ : /^\d{1,20}$/).test(member);
  return isValid ? null : INVALID_MEMBER;
}

const { fields, number, oneOf, text } = byteCodecs();
const isOn = oneOf<boolean>([false, true], "a change of alarms with flags");
const alarm = checked(
  fields({ kind: oneOf(KINDS, "an alarm of kind"), member: text, neededBytes: number }),
  (each) => problemOfAlarm(each) === null,
  INVALID_MEMBER,
);

export const alarmChangeCodec = merged(fields({ isOn }), alarm);
export const raisedAlarmCodec = merged(alarm, fields({ raisedAt: number }));
