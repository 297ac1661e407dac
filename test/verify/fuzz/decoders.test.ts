/**
 * Fuzzes every decoder of untrusted bytes. A decoder must reject invalid input with its documented
 * error, and accepted input must survive a round trip.
 */
import { describe, expect, test } from "vitest";
import { byteStringToBytes, MalformedError } from "../../../src/lib/bytes.ts";
import { crc32c } from "../../../src/lib/crc32c.ts";
import { Prng } from "../../support/prng.ts";
import { decodeEntry, makeEntry } from "../../../src/core/raft/entry.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import type { ClusterTime, Index, NodeId, Term } from "../../../src/core/raft/types.ts";
import { SnapshotEncoder, SnapshotScanner } from "../../../src/core/storage/snapshot-format.ts";
import { appendOf, n1, n2 } from "../../net/peer/arbitrary.ts";
import { decodeMessages, encodeMessages } from "../../../src/net/peer/wire/codec.ts";
import { sized } from "../../support/sized.ts";
import { etcdTargets } from "./etcd-targets.ts";
import { http2Targets } from "./http2-targets.ts";
import { Mutator } from "./mutator.ts";
import { peerTargets } from "./peer-targets.ts";
import { assertPrototypesAreClean, Fuzz, fuzzAll, reduce } from "./runner.ts";
import { storageTargets } from "./storage-targets.ts";
import type { Target } from "./target.ts";

test("every decoder accepts some mutated inputs and rejects the rest cleanly", () => {
  const targets = [...peerTargets, ...storageTargets, ...http2Targets, ...etcdTargets];
  const seed = process.env["FUZZ_SEED"] ?? "ci";
  for (const { name, accepted, inputs } of fuzzAll(targets, { seed, turns: sized(2, 50) })) {
    // A target that accepts all inputs or none is not being tested properly.
    expect(accepted, name).toBeGreaterThan(0);
    expect(accepted, name).toBeLessThan(inputs);
  }
});

describe("regressions", () => {
  const at = { index: 4 as Index, term: 7 as Term, time: 0 as ClusterTime };

  test("rejects a config entry whose data is not a configuration", () => {
    const entry = makeEntry({ ...at, kind: "config", data: Uint8Array.of(0x7f) });
    expect(() => decodeEntry(entry.bytes)).toThrow(MalformedError);
    const append = { ...appendOf(3, []), entries: [entry] };
    const body = encodeMessages([append as ReturnType<typeof appendOf>]);
    expect(() => decodeMessages(body, { from: n1, to: n2 })).toThrow(MalformedError);
  });

  const headerOf = (names: readonly string[]) => {
    const configuration = configurationOf({ voters: names as NodeId[] });
    return new SnapshotEncoder({ ...at, configuration }).header();
  };

  test("rejects a snapshot with no voters", () => {
    expect(() => new SnapshotScanner().push(headerOf([]))).toThrow(MalformedError);
  });

  test("rejects a snapshot with a duplicate voter", () => {
    const header = headerOf(["n1", "n2", "n3"]);
    new SnapshotScanner().push(header);
    // The encoder never writes duplicates, so patch the last name by hand.
    const name = Buffer.from(header).lastIndexOf("n3");
    header.set(byteStringToBytes("n2"), name);
    const meta = header.subarray(16);
    new DataView(header.buffer, header.byteOffset).setUint32(12, crc32c(meta));
    expect(() => new SnapshotScanner().push(header)).toThrow("n2 is not in its place");
  });
});

describe("the fuzzer itself", () => {
  const bytes = Uint8Array.from({ length: 30 }, (_, i) => i);
  const broken = (run: Target["run"]): Target => {
    return { name: "broken", next: (mutator) => mutator.bytes(bytes, bytes), run };
  };

  test("generates the same inputs from the same seed", () => {
    const inputs = [1, 2].map(() => {
      const mutator = new Mutator(new Prng("same"));
      return Array.from({ length: 500 }, () => Buffer.from(mutator.bytes(bytes, bytes)));
    });
    expect(inputs[0]).toEqual(inputs[1]);
  });

  test("reports an undocumented error with a minimized input", () => {
    const target = broken((input) => {
      if (input.includes(0x7f)) throw new RangeError("out of range");
      return true;
    });
    const hunt = () => {
      const fuzz = new Fuzz(target, "1");
      for (let i = 0; i < 100; i++) fuzz.batch();
    };
    expect(hunt).toThrow("broken, seed 1: RangeError: out of range; 1 bytes: 7f");
  });

  test("detects prototype pollution", () => {
    assertPrototypesAreClean();
    Object.assign(Object.prototype, { x: 1 });
    try {
      expect(assertPrototypesAreClean).toThrow("a prototype was changed");
    } finally {
      Reflect.deleteProperty(Object.prototype, "x");
    }
  });

  test("reduces an input to the bytes that cause the failure", () => {
    const reduced = reduce(bytes, (smaller) => smaller.includes(3) && smaller.includes(17));
    expect([...reduced]).toEqual([3, 17]);
  });
});
