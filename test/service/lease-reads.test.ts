/** Reads served under the leader's lease (section 6.4.1 of the Raft thesis). */
import { afterEach, expect, test } from "vitest";
import { keyFor, Lab, linearizable } from "./lab.ts";
import { eventually } from "../support/until.ts";

/** Well below the lab's election timeout, to allow for clock drift. */
const LEASE_MS = 200;

let lab: Lab;
let sleptMs = 0;
afterEach(() => lab.close());

test("the lease is not used after a machine suspend", async () => {
  lab = await Lab.start(["n1", "n2", "n3"], { leaseMs: LEASE_MS, sleptMs: () => sleptMs });
  const { service } = await lab.leader();
  const read = async () => {
    const call = { ...linearizable(), consistency: "lease" } as const;
    return (await service.reads.get(keyFor("k"), null, call)).consistency;
  };
  await eventually(async () => expect(await read()).toBe("lease"));
  sleptMs += 60_000;
  expect(await read()).toBe("linearizable");
  // A new quorum confirmation restores the lease.
  await eventually(async () => expect(await read()).toBe("lease"));
});
