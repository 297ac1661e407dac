/** When a node that has started stops being ready, and when it is ready again. */
import { expect, onTestFinished, test, vi } from "vitest";
import { LeaderWatch } from "../../../src/service/leader/leader-watch.ts";
import { ReadProbe } from "../../../src/service/lag/read-probe.ts";
import { eventually } from "../../support/until.ts";
import { Lab } from "../lab.ts";

function start() {
  const leaders = new LeaderWatch("n1");
  const elect = (leader) => leaders.update({ term: 1, role: "follower", leader });
  elect("n2");
  let readMs = 0;
  const tryRead = async (timeoutMs) => readMs < timeoutMs;
  const warn = vi.fn();
  const probe = new ReadProbe({ tryRead, leaders, timeouts: { requestMs: 5_000 }, warn });
  /** Returns `+` or `-` for the state after each read of the given duration. */
  const after = async (...seconds) => {
    let states = "";
    for (const each of seconds) {
      readMs = 1_000 * each;
      await probe.run();
      states += probe.isPassing ? "+" : "-";
    }
    return states;
  };
  return { elect, after, warn, probe };
}

test("reads near the timeout make a follower unready once, until they are fast again", async () => {
  const { after, warn } = start();
  expect(await after(4, 4, 6, 4, 1, 6, 4, 4, 4, 4, 4)).toBe("++---------");
  expect(await after(1, 1, 1, 1, 1, 4)).toBe("----++");
  expect(warn).toHaveBeenCalledOnce();
});

test("the leader passes however slow reads are", async () => {
  const { after, elect, probe } = start();
  await after(6);
  elect("n1");
  expect(probe.isPassing).toBe(true);
  expect(await after(6, 6)).toBe("++");
});

test("after a time without a leader, the first successful read is enough", async () => {
  const { after, elect, probe } = start();
  elect(null);
  await after(6, 6);
  elect("n3");
  expect(probe.isPassing).toBe(false);
  expect(await after(1)).toBe("+");
});

test("a node stays ready during an election, but not when it is cut off", async () => {
  const lab = await Lab.start(["n1", "n2", "n3"]);
  onTestFinished(() => lab.close());
  const { id, service, leaders } = await lab.follower();
  const failing = () => service.checks().flatMap(({ ok, name }) => (ok ? [] : [name]));
  const atLoss = new Promise((done) => leaders.listen(() => leaders.leader ?? done(failing())));
  lab.cut(id);
  expect(await atLoss).toEqual([]);
  await eventually(() => expect(failing()).toEqual(["leader"]));
});
