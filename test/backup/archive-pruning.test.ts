/** Which backups a prune keeps, if three are to be kept and one is due every hour. */
import { expect, test } from "vitest";
import { prune } from "../../src/backup/writing/archive-pruning.ts";
import { backupName } from "../../src/backup/targets/target.ts";

const MINUTE = 60_000;

test.for([
  ["regular backups", [0, 60, 120, 180], [60, 120, 180]],
  ["extra backups", [0, 60, 120, 180, 181, 182], [60, 120, 180, 181, 182]],
  ["extra backups after a long outage", [0, 60, 120, 900, 901, 902], [60, 120, 900, 901, 902]],
  ["extra backups that have become old", [0, 1, 2, 62, 122, 182], [62, 122, 182]],
])("pruning keeps the period with %s", async ([, minutes, kept]) => {
  const files = new Map(minutes.map((minute) => [backupName("abcd", minute * MINUTE), minute]));
  const target = {
    names: async () => [],
    list: async () => [...files].map(([name, minute]) => ({ name, at: minute * MINUTE, bytes: 1 })),
    remove: async (name) => void files.delete(name),
  };
  const place = { target, cluster: "abcd", pause: async () => {} };
  await prune(place, { keep: 3, periodMs: 180 * MINUTE }, {});
  expect([...files.values()]).toEqual(kept);
});
