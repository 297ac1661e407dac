/** A time for reads with `at`, which select the last revision of a whole second. */
import { setTimeout as sleep } from "node:timers/promises";

/** Returns a time after the last write, and only when the second of that time has ended. */
export async function quietTime(): Promise<Date> {
  await sleep(200);
  const time = new Date();
  await sleep(1_200);
  return time;
}
