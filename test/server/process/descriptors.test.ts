/** Connection limits under a low `ulimit -n`. */
import { expect, test } from "vitest";
import { maxRefusedConnections } from "../../../src/net/listener/connection-limits.ts";
import {
  clampToFdLimit,
  fdLimitWarning,
  openFileLimit,
} from "../../../src/server/process/descriptors.ts";

const wanted = { clients: 12_288, peers: 512 };

test.each([64, 256, 1_024, 4_096])(
  "with a limit of %i open files, descriptors are reserved for peers and the disk",
  (files) => {
    const { clients, peers } = clampToFdLimit(wanted, files);
    expect(clients).toBeGreaterThan(0);
    expect(clients + maxRefusedConnections(clients)).toBeLessThanOrEqual(
      files - Math.min(1_024, files / 2),
    );
    expect(peers).toBe(Math.min(512, files / 4));
    expect(fdLimitWarning(wanted, files)).toContain(`limited to ${files} open files`);
  },
);

test("a high descriptor limit leaves the connection limits unchanged, without a warning", () => {
  expect(clampToFdLimit(wanted, 20_000)).toEqual(wanted);
  expect(clampToFdLimit(wanted, Number.POSITIVE_INFINITY)).toEqual(wanted);
  expect(fdLimitWarning(wanted, 20_000)).toBe(null);
});

test("the descriptor limit is read from the operating system", () => {
  expect(openFileLimit()).toBeGreaterThan(0);
});
