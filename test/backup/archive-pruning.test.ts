/** Which backups a prune keeps, if three are to be kept and one is due every hour. */
import { expect, test } from "vitest";
import { prune } from "../../src/backup/writing/archive-pruning.ts";
import { backupName } from "../../src/backup/targets/target.ts";

const MINUTE = 60_000;
const HOURLY = { keep: 3, periodMs: 180 * MINUTE };

/** Prunes beside the backups of another cluster, which must all stay. */
async function keptOf(minutes: number[], retentions): Promise<number[]> {
  const filesOf = (cluster) => minutes.map((at) => [backupName(cluster, at * MINUTE), at] as const);
  const [own, foreign] = [new Map(filesOf("abcd")), filesOf("ef01")];
  const target = {
    names: async () => [],
    list: async () =>
      [...own, ...foreign].map(([name, minute]) => ({ name, at: minute * MINUTE, bytes: 1 })),
    remove: async (name) => expect(own.delete(name)).toBe(true),
  };
  const place = { target, cluster: "abcd", pause: async () => {} };
  await prune(place, retentions, { warn: expect.unreachable });
  return [...own.values()];
}

test.for([
  ["regular backups", [0, 60, 120, 180], [60, 120, 180]],
  ["extra backups", [0, 60, 120, 180, 181, 182], [60, 120, 180, 181, 182]],
  ["extra backups after a long outage", [0, 60, 120, 900, 901, 902], [60, 120, 900, 901, 902]],
  ["extra backups that have become old", [0, 1, 2, 62, 122, 182], [62, 122, 182]],
])("pruning keeps the period with %s", async ([, minutes, kept]) => {
  expect(await keptOf(minutes, [HOURLY])).toEqual(kept);
});

test.for([
  ["fewer backups", { keep: 1, periodMs: 60 * MINUTE }, [120, 180, 240]],
  ["more backups", { keep: 4, periodMs: 0 }, [60, 120, 180, 240]],
  ["a longer period", { keep: 1, periodMs: 200 * MINUTE }, [60, 120, 180, 240]],
])("pruning keeps what any member keeps, if one keeps %s", async ([, other, kept]) => {
  const minutes = [0, 60, 120, 180, 240];
  expect(await keptOf(minutes, [HOURLY, other])).toEqual(kept);
  expect(await keptOf(minutes, [other, HOURLY])).toEqual(kept);
});
