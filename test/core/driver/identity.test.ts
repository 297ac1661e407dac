/** Data directory identities, and how peers detect a lost or rolled-back directory. */
import { expect, test } from "vitest";
import { must } from "../../../src/lib/assert.ts";
import {
  markJoined,
  type NodeIdentity,
  PeerRegistry,
  readIdentity,
  newStartNumber,
} from "../../../src/core/driver/identity.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { DamageError } from "../../../src/core/storage/storage-error.ts";
import { openRig } from "../storage/fixtures.ts";

const n2 = "n2" as NodeId;
const identity: NodeIdentity = {
  cluster: "c",
  id: "n1" as NodeId,
  incarnation: "first",
  joined: false,
  since: 0,
  voters: 2,
  bootstrap: configurationOf({ voters: ["n1", "n2"] as NodeId[] }),
};

const first = { incarnation: "first", since: 0, start: 0 };
const second = { incarnation: "second", since: 0, start: 0 };

test("a peer is admitted only after its incarnation is saved, and only with that one", () => {
  const { disk, scheduler } = openRig();
  const registry = new PeerRegistry(disk);
  expect(registry.admit(n2, first)).toBe("later");
  expect(registry.admit(n2, first)).toBe("later");
  expect(registry.admit(n2, second)).toBe("no");
  let isDurable = false;
  registry.record(n2, first, () => {
    isDurable = true;
  });
  expect(isDurable).toBe(false);
  scheduler.settle();
  expect(isDurable).toBe(true);
  expect(registry.admit(n2, first)).toBe("yes");
  expect(registry.admit(n2, second)).toBe("no");
  expect(new PeerRegistry(disk).admit(n2, second)).toBe("no");
  expect(new PeerRegistry(disk).incarnationOf(n2)).toBe("first");
});

test("a peer's new incarnation replaces the previous one after it recovers", () => {
  const { disk, scheduler } = openRig();
  const registry = new PeerRegistry(disk);
  registry.record(n2, first, () => {});
  scheduler.settle();
  const third = { incarnation: "third", since: 9, start: 0 };
  // A recovering peer does not count toward quorums, so it is admitted without being saved.
  expect(registry.admit(n2, { ...third, since: null })).toBe("yes");
  expect(registry.admit(n2, { ...third, since: 0 })).toBe("no");
  expect(registry.admit(n2, third)).toBe("later");
  scheduler.settle();
  expect(registry.admit(n2, third)).toBe("yes");
  expect(registry.admit(n2, { ...third, incarnation: "another" })).toBe("no");
  expect(registry.admit(n2, { ...third, incarnation: "another", since: 5 })).toBe("older");
  // Earlier identities now indicate a rollback, including this incarnation while recovering.
  expect(registry.admit(n2, first)).toBe("older");
  expect(registry.admit(n2, { ...third, since: null })).toBe("older");
  expect(new PeerRegistry(disk).admit(n2, first)).toBe("older");
});

/** A start number with the given random part. */
function startOf(segment: number, chance: number): number {
  return newStartNumber(segment, { below: () => chance });
}

test("a rolled-back data directory is detected by its lower start counter", () => {
  const { disk, scheduler } = openRig();
  const registry = new PeerRegistry(disk);
  const second = { ...first, start: startOf(2, 7) };
  for (const peer of [{ ...first, start: startOf(1, 900) }, second]) {
    registry.admit(n2, peer);
    scheduler.settle();
    expect(registry.admit(n2, peer)).toBe("yes");
  }
  // The copy was made before the second start, so its start creates the same log segment.
  for (const chance of [6, 8]) {
    const copy = { ...first, start: startOf(2, chance) };
    expect(registry.admit(n2, copy)).toBe("older");
    expect(new PeerRegistry(disk).admit(n2, copy)).toBe("older");
  }
  expect(registry.admit(n2, second)).toBe("yes");
  // An older version, which sends no start number.
  expect(registry.admit(n2, first)).toBe("yes");
});

test("a restarted peer is admitted while the disk hangs, but its older copy is not", () => {
  const { disk, scheduler } = openRig();
  const registry = new PeerRegistry(disk);
  registry.admit(n2, { ...first, start: startOf(1, 0) });
  scheduler.settle();
  expect(registry.admit(n2, { ...first, start: startOf(2, 0) })).toBe("yes");
  expect(registry.admit(n2, { ...first, start: startOf(2, 1) })).toBe("older");
  expect(registry.admit(n2, { incarnation: "rebuilt", since: 9, start: 1 })).toBe("later");
});

test("any flipped bit in identity.json or peers.json is detected or harmless", () => {
  const { disk, scheduler } = openRig();
  new PeerRegistry(disk).record(n2, first, () => {});
  markJoined(disk, identity, () => {});
  scheduler.settle();
  const found = must(readIdentity(disk), "the identity file is missing");
  expect(found).toEqual({ ...identity, joined: true });
  for (const name of ["identity.json", "peers.json"]) {
    const bytes = disk.read(name);
    for (let bit = 0; bit < 8 * bytes.length; bit++) {
      const flipped = bytes.slice();
      flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      disk.corrupt(name, flipped);
      // A flip may turn whitespace into other whitespace, which parses to the same value.
      const read = () => [readIdentity(disk), new PeerRegistry(disk).incarnationOf(n2)];
      let what: unknown;
      try {
        what = read();
      } catch (error) {
        expect(error).toBeInstanceOf(DamageError);
        continue;
      }
      expect(what).toEqual([found, "first"]);
    }
    disk.corrupt(name, bytes);
  }
});
