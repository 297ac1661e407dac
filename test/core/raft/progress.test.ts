/** The leader's replication state for one follower, and its three modes. */
import { describe, expect, test } from "vitest";
import { Prng } from "../../support/prng.ts";
import { Progress } from "../../../src/core/raft/progress.ts";
import type { Millis } from "../../../src/lib/clock.ts";
import { asIndex } from "../../../src/core/raft/types.ts";

const WINDOW = { messages: 3, bytes: 100 };

function probing(next: number): Progress {
  return new Progress(asIndex(next), 0 as Millis);
}

function replicating(matched: number): Progress {
  const progress = probing(matched + 1);
  progress.noteAck(asIndex(matched));
  return progress;
}

/** A recovering follower that has replicated the log up to `matched` since its data loss. */
function recovering(matched: number): Progress {
  const progress = replicating(matched);
  progress.startRecovering("x");
  progress.noteMatch(asIndex(matched));
  return progress;
}

function shown({ mode, matchIndex, nextIndex }: Progress): string {
  return `${mode} ${matchIndex}→${nextIndex}`;
}

describe("probe mode", () => {
  test("sends one append and waits for the response", () => {
    const progress = probing(5);
    expect(progress.mayAppend(WINDOW)).toBe(true);
    progress.sent(asIndex(7), 10);
    expect([progress.mayAppend(WINDOW), progress.hasUnacked, shown(progress)]).toEqual([
      false,
      true,
      "probe 0→5",
    ]);
    progress.stopWaiting();
    expect(progress.mayAppend(WINDOW)).toBe(true);
  });

  test("switches to replicate mode on an acknowledgement", () => {
    const progress = probing(5);
    progress.sent(asIndex(7), 10);
    progress.noteAck(asIndex(7));
    expect([shown(progress), progress.hasUnacked]).toEqual(["replicate 7→8", false]);
  });

  test("stays in probe mode after an acknowledgement below the probed index", () => {
    const progress = probing(9);
    progress.probeFrom(6);
    progress.sent(asIndex(8), 10);
    progress.noteMatch(asIndex(0));
    progress.noteAck(asIndex(4));
    expect([shown(progress), progress.mayAppend(WINDOW)]).toEqual(["probe 4→6", false]);
    progress.noteAck(asIndex(5));
    expect(shown(progress)).toBe("replicate 5→6");
  });

  test("never backtracks below the match index", () => {
    const progress = replicating(4);
    progress.probeFrom(9);
    expect(shown(progress)).toBe("probe 4→9");
    progress.probeFrom(2);
    expect(shown(progress)).toBe("probe 4→5");
  });
});

describe("replicate mode", () => {
  test("pipelines appends up to the window's message limit", () => {
    const progress = replicating(1);
    for (const last of [2, 3, 4]) {
      expect(progress.mayAppend(WINDOW)).toBe(true);
      progress.sent(asIndex(last), 1);
    }
    expect([progress.mayAppend(WINDOW), shown(progress)]).toEqual([false, "replicate 1→5"]);
  });

  test("pipelines appends up to the window's byte limit", () => {
    const progress = replicating(1);
    progress.sent(asIndex(2), 99);
    expect(progress.mayAppend(WINDOW)).toBe(true);
    progress.sent(asIndex(3), 1);
    expect(progress.mayAppend(WINDOW)).toBe(false);
  });

  test("entries that wait for the disk have a higher limit than those in transit", () => {
    const progress = replicating(1);
    const mayAppend = () => progress.mayAppend(WINDOW, true, 2 * WINDOW.bytes);
    progress.sent(asIndex(2), WINDOW.bytes);
    expect(mayAppend()).toBe(false);
    progress.noteReceived(asIndex(2));
    expect(mayAppend()).toBe(true);
    progress.sent(asIndex(3), WINDOW.bytes);
    progress.noteReceived(asIndex(3));
    expect(mayAppend()).toBe(false);
    progress.noteAck(asIndex(2));
    expect(mayAppend()).toBe(true);
  });

  test("frees the in-flight window up to the acknowledged index", () => {
    const progress = replicating(1);
    for (const last of [2, 4, 6]) progress.sent(asIndex(last), 40);
    progress.noteAck(asIndex(5));
    expect([progress.mayAppend(WINDOW), shown(progress)]).toEqual([true, "replicate 5→7"]);
    progress.noteAck(asIndex(6));
    expect(progress.hasUnacked).toBe(false);
  });

  test("keeps the highest index if acknowledgements are reordered", () => {
    const progress = replicating(1);
    for (const last of [2, 3, 4]) progress.sent(asIndex(last), 1);
    progress.noteAck(asIndex(3));
    progress.noteAck(asIndex(2));
    progress.noteAck(asIndex(3));
    expect([shown(progress), progress.hasUnacked]).toEqual(["replicate 3→5", true]);
  });

  test("accepts an acknowledgement beyond the last entry sent", () => {
    const progress = replicating(1);
    progress.noteAck(asIndex(8));
    expect(shown(progress)).toBe("replicate 8→9");
  });

  test("does not count an empty append toward the window", () => {
    const progress = replicating(4);
    progress.sent(asIndex(4), 0);
    expect([shown(progress), progress.hasUnacked]).toEqual(["replicate 4→5", false]);
  });
});

describe("a recovering follower", () => {
  test("is replicated to, but does not count toward commits", () => {
    const progress = recovering(8);
    expect([shown(progress), progress.ackedIndex, progress.recoveringAs]).toEqual([
      "replicate 8→9",
      0,
      "x",
    ]);
  });

  test("counts toward commits again only up to the index acknowledged after recovery", () => {
    const progress = recovering(8);
    progress.noteAck(asIndex(5));
    expect([shown(progress), progress.ackedIndex, progress.recoveringAs]).toEqual([
      "replicate 8→9",
      5,
      null,
    ]);
    progress.noteAck(asIndex(8));
    expect(progress.ackedIndex).toBe(8);
  });
});

describe("snapshot mode", () => {
  test("pauses appends and clears the window", () => {
    const progress = replicating(1);
    progress.sent(asIndex(4), 50);
    progress.startSnapshot(1, asIndex(3));
    expect([progress.mayAppend(WINDOW), progress.hasUnacked]).toEqual([false, false]);
    expect(() => progress.sent(asIndex(5), 1)).toThrow("cannot append during a snapshot");
    progress.probeFrom(9);
    expect([shown(progress), progress.mayAppend(WINDOW)]).toEqual(["probe 1→9", true]);
  });
});

test("ackedIndex <= matchIndex < nextIndex holds under random operations", () => {
  const random = new Prng("progress");
  let replicated = 0;
  for (let run = 0; run < 500; run++) {
    const progress = probing(random.between(1, 9));
    for (let i = 0; i < 60; i++) {
      const { matchIndex: before, ackedIndex } = progress;
      if (progress.mayAppend(WINDOW)) {
        if (progress.mode === "replicate") replicated += 1;
        progress.sent(asIndex(progress.nextIndex - 1 + random.below(4)), random.below(60));
      }
      const any = asIndex(random.below(progress.nextIndex + 1));
      const what = random.below(6);
      if (what === 0) progress.noteAck(any);
      if (what === 1) progress.probeFrom(any);
      if (what === 2 && random.chance(20)) progress.startSnapshot(1, asIndex(3));
      if (what === 3) progress.stopWaiting();
      if (what === 4) progress.noteMatch(any);
      expect(progress.ackedIndex).toBeGreaterThanOrEqual(ackedIndex);
      expect(progress.ackedIndex).toBeLessThanOrEqual(progress.matchIndex);
      expect(progress.matchIndex).toBeLessThan(progress.nextIndex);
      expect(progress.matchIndex).toBeGreaterThanOrEqual(before);
      if (progress.mode === "snapshot") expect(progress.hasUnacked).toBe(false);
    }
  }
  expect(replicated).toBeGreaterThan(1_000);
});
