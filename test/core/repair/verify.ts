/** Verifies that the files on a node's disk are intact. */
import { readIdentity } from "../../../src/core/driver/identity.ts";
import { Scrub } from "../../../src/core/storage/scrub.ts";
import { openRig } from "../storage/fixtures.ts";
import type { SimNode } from "../../verify/sim/sim-node.ts";

/** Throws if startup or a full scrub would find a problem. */
export function expectNoDamage(node: SimNode): void {
  const { disk, scheduler, storage } = openRig(node.disk);
  scheduler.settle();
  if (storage.notes.length > 0) throw new Error(storage.notes.join("; "));
  if (readIdentity(disk)?.since === null) throw new Error("the node is still recovering");
  const scrub = new Scrub({
    disk,
    wal: storage.wal,
    snapshots: storage.snapshots,
    heal: ({ name, what }) => {
      throw new Error(`${name}: ${what}`);
    },
  });
  while (scrub.counters().rounds === 0) {
    scrub.step();
    scheduler.settle();
  }
}
