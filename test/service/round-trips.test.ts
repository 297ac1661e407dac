/** How many round trips between nodes a request needs. */
import { expect, onTestFinished, test } from "vitest";
import { Lab, putOf, within } from "./lab.ts";

test("a write at the leader takes one round trip", async () => {
  const lab = await Lab.start(["n1", "n2", "n3"]);
  onTestFinished(() => lab.close());
  const leader = await lab.leader();
  await leader.service.write(putOf("k", "first"), within(60_000));
  const { applied } = leader.node.status();
  const reached = new Set<string>();
  // Each follower gets the new entry once, and no append after it.
  lab.isLost = (message) => {
    if (message.type !== "append") return false;
    if (reached.has(message.to)) return true;
    if (message.entries.some(({ index }) => index > applied)) reached.add(message.to);
    return false;
  };
  const written = leader.service.write(putOf("k", "second"), within(60_000));
  expect(await written).toMatchObject({ ok: true });
});
