/**
 * The alarms of etcd's API. They are in the replicated state, so that every node lists the same
 * ones, and any node can disarm them.
 *
 * ```
 * change = 1 to raise or 0 to disarm (u8), kind (u8), member (sized), neededBytes (varint)
 * alarm  = kind (u8), member (sized), neededBytes (varint), raisedAt (varint)
 * ```
 */
import { type ByteReader, type ByteWriter, MalformedError, NewerError } from "../lib/bytes.ts";
import type { Alarm, AlarmChange, Quota } from "./command-types.ts";
import { FIXED } from "./rules.ts";

/**
 * Operators raise the first two: `noSpace` refuses writes that add data, and `corrupt` all writes.
 * `refused` only reports that a write was refused for lack of space, and ends by itself.
 */
const KINDS = ["noSpace", "corrupt", "refused"] as const;

export type { Alarm, AlarmChange };

export interface RaisedAlarm extends Alarm {
  /** In cluster time. */
  readonly raisedAt: number;
}

/** The first format of commands with alarms. */
export const FORMAT_WITH_ALARMS = 3;

export function hasAlarm(alarms: readonly Alarm[], kind: Alarm["kind"]): boolean {
  return alarms.some((each) => each.kind === kind);
}

/** There is at most one `refused`. An alarm beyond the limit is not raised. */
export function changedAlarms(
  alarms: readonly RaisedAlarm[],
  { isOn, kind, member, neededBytes }: AlarmChange,
  time: number,
): readonly RaisedAlarm[] {
  const others = alarms.filter(
    (each) => each.kind !== kind || (kind !== "refused" && each.member !== member),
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

/** Without a `refused` that has ended by this cluster time. */
export function activeAlarms(
  alarms: readonly RaisedAlarm[],
  { quota, usedBytes }: { readonly quota: Quota; readonly usedBytes: number },
  time: number,
): readonly RaisedAlarm[] {
  return alarms.filter((each) => {
    const isShort = quota.isDiskLow || usedBytes + each.neededBytes > quota.bytes;
    const lingers = quota.keepsHistory === true && time < lingersUntil(each, quota);
    return each.kind !== "refused" || isShort || lingers;
  });
}

export function encodeAlarmChange(out: ByteWriter, change: AlarmChange): void {
  out.u8(change.isOn ? 1 : 0);
  encodeAlarm(out, change);
}

export function decodeAlarmChange(source: ByteReader): AlarmChange {
  const flag = source.u8();
  if (flag > 1) throw new NewerError(`a change of alarms with flags ${flag}`);
  return { isOn: flag === 1, ...decodeAlarm(source) };
}

export function encodeRaisedAlarm(out: ByteWriter, alarm: RaisedAlarm): void {
  encodeAlarm(out, alarm);
  out.varint(alarm.raisedAt);
}

export function decodeRaisedAlarm(source: ByteReader): RaisedAlarm {
  return { ...decodeAlarm(source), raisedAt: source.varint() };
}

/** Null: the member of the alarm is valid. */
export function problemOfAlarm({ kind, member }: Alarm): string | null {
  const isValid = (kind === "refused" ? /^[!-~]{1,256}$/ : /^\d{1,20}$/).test(member);
  return isValid ? null : "an alarm has an invalid member";
}

function encodeAlarm(out: ByteWriter, { kind, member, neededBytes }: Alarm): void {
  out.u8(KINDS.indexOf(kind));
  out.sizedString(member);
  out.varint(neededBytes);
}

function decodeAlarm(source: ByteReader): Alarm {
  const code = source.u8();
  const kind = KINDS[code];
  if (kind === undefined) throw new NewerError(`an alarm of kind ${code}`);
  const alarm = { kind, member: source.sizedString(), neededBytes: source.varint() };
  const problem = problemOfAlarm(alarm);
  if (problem !== null) throw new MalformedError(problem);
  return alarm;
}
