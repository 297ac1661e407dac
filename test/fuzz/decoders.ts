/** The test that feeds all decoders with damaged inputs. */
import { expect, test } from "vitest";
import { etcdTargets } from "./etcd-targets.ts";
import { http2Targets } from "./http2-targets.ts";
import { peerTargets } from "./peer-targets.ts";
import { fuzzAll } from "./runner.ts";
import { storageTargets } from "./storage-targets.ts";

const SEED = process.env["FUZZ_SEED"] ?? "ci";

export function fuzzDecoders({ turns }: { readonly turns: number }): void {
  test(`${turns} batches of damaged inputs for each decoder`, () => {
    const tallies = fuzzAll([...peerTargets, ...storageTargets, ...http2Targets, ...etcdTargets], {
      seed: SEED,
      turns,
    });
    for (const { name, accepted, inputs } of tallies) {
      // Some damage is harmless, and some is not: else the fuzzer tests nothing.
      expect(accepted, name).toBeGreaterThan(0);
      expect(accepted, name).toBeLessThan(inputs);
    }
  });
}
