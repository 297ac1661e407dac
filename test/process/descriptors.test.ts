/** How many connections a low `ulimit -n` leaves. */
import { expect, test } from "vitest";
import { refusedMax } from "../../src/net/connection-limits.ts";
import { affordable, fewFilesLine, filesMax } from "../../src/process/descriptors.ts";

const wanted = { clients: 12_288, peers: 512 };

test.each([64, 256, 1_024, 4_096])("of %i files, half are not for clients", (files) => {
  const { clients, peers } = affordable(wanted, files);
  expect(clients).toBeGreaterThan(0);
  expect(clients + refusedMax(clients)).toBeLessThanOrEqual(files - Math.min(1_024, files / 2));
  expect(peers).toBe(Math.min(512, files / 4));
  expect(fewFilesLine(wanted, files)).toContain(`limited to ${files} open files`);
});

test("where there are enough, nothing is taken away, and nothing is said", () => {
  expect(affordable(wanted, 20_000)).toEqual(wanted);
  expect(affordable(wanted, Number.POSITIVE_INFINITY)).toEqual(wanted);
  expect(fewFilesLine(wanted, 20_000)).toBe(null);
});

test("the system says how many there are", () => {
  expect(filesMax()).toBeGreaterThan(0);
});
