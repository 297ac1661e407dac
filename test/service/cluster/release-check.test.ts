/** A sender that does not name its release is asked for it, once for each of its processes. */
import { expect, test, vi } from "vitest";
import { ReleaseCheck } from "../../../src/service/cluster/release-check.ts";

const SENDER = { from: "n2", incarnation: "first", start: 1 };

function setUp() {
  const probes = [];
  const probe = vi.fn(() => new Promise((resolve) => void probes.push(resolve)));
  const check = new ReleaseCheck({ probe, guard: { reporter: () => expect.unreachable } });
  const respond = async (at, release) => {
    probes[at](release);
    await new Promise(setImmediate);
  };
  return { check, probe, respond };
}

test("a sender of this release needs no probe", () => {
  const { check, probe } = setUp();
  expect(check.releaseOf({ ...SENDER, isCurrentRelease: true })).toBe("current");
  expect(probe).not.toHaveBeenCalled();
});

test.each(["previous", "older"])("a burst from a %s release causes one probe", async (release) => {
  const { check, probe, respond } = setUp();
  for (let count = 0; count < 100; count++) expect(check.releaseOf(SENDER)).toBeNull();
  await respond(0, release);
  expect(check.releaseOf(SENDER)).toBe(release);
  expect(probe).toHaveBeenCalledTimes(1);
});

test("a probe without a response is repeated at the next request", async () => {
  const { check, respond } = setUp();
  check.releaseOf(SENDER);
  await respond(0, null);
  expect(check.releaseOf(SENDER)).toBeNull();
  await respond(1, "previous");
  expect(check.releaseOf(SENDER)).toBe("previous");
});

test.each([{ start: 2 }, { incarnation: "second" }])(
  "the result for an earlier process does not apply after a restart with %j",
  async (change) => {
    const { check, respond } = setUp();
    const restarted = { ...SENDER, ...change };
    check.releaseOf(SENDER);
    check.releaseOf(restarted);
    await respond(0, "previous");
    expect(check.releaseOf(restarted)).toBeNull();
    await respond(1, "older");
    expect(check.releaseOf(restarted)).toBe("older");
  },
);
