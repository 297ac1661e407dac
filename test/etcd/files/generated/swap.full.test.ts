/**
 * Random histories in real etcd, each followed by a swap under load and the way back. A seed fixes
 * the choices, but not the timing. Every acknowledged write must survive.
 *
 * Unpack etcd's release archives of 3.4, 3.5 and 3.7, and list their directories:
 *
 *   ETCD_DIRS=/opt/etcd-3.4:/opt/etcd-3.5:/opt/etcd-3.7 SWAP_SEEDS=1-100 SWAP_JOBS=2 \
 *     npx vitest run test/etcd/files/generated
 *
 * The defaults are PATH, three seeds and one job. A failure prints its steps, and keeps the
 * members' files and logs.
 */
import { describe, expect, test, vi } from "vitest";
import { findReleases, type Release } from "./releases.ts";
import { RoundTrip } from "./round-trip.ts";

const releases = findReleases();
const range = /^(\d+)(?:-(\d+))?$/.exec(process.env["SWAP_SEEDS"] ?? "1-3");
if (range === null) throw new Error("SWAP_SEEDS must be a number or a range, such as 1-100");
const [first, last] = [Number(range[1]), Number(range[2] ?? range[1])];
const jobs = Number(process.env["SWAP_JOBS"] ?? 1);
if (!Number.isInteger(jobs) || jobs < 1) throw new Error("SWAP_JOBS must be a positive number");
vi.setConfig({ maxConcurrency: jobs });

describe.skipIf(releases.length === 0)("a swap keeps all acknowledged writes and members", () => {
  for (let seed = first; seed <= last; seed++) {
    const release = releases[seed % releases.length] as Release | undefined;
    test.concurrent(`seed ${seed}, etcd ${release?.version}`, async ({ onTestFinished, task }) => {
      const trip = new RoundTrip(seed, release as Release);
      onTestFinished(() => trip.close());
      const outcome = await trip.run();
      console.log(`${task.name}: ${outcome === "refused" ? trip.report : outcome}`);
      expect(outcome).toBeOneOf(trip.isCleanStop ? ["swapped"] : ["swapped", "refused"]);
    });
  }
});
