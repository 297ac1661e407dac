/** A node judges its disk by how long the quorum takes to commit an entry. */
import { expect, test } from "vitest";
import { TestLeader } from "./test-leader.ts";

const STEP_MS = 50;
const SYNC_MS = 3_500;

/** A leader whose writes end only when the test says so. */
class SlowLeader extends TestLeader {
  readonly #writes: number[] = [];

  constructor() {
    super("n1,n2,n3", { tickMs: STEP_MS });
    this.drain = () => {
      const ready = this.raft.drain();
      if (ready.write !== null) this.#writes.push(ready.write.number);
      return ready;
    };
  }

  get leads(): boolean {
    return this.raft.core.role.kind === "leader";
  }

  write(): number {
    const index = this.propose();
    this.drain();
    return index;
  }

  commit(matchIndex: number): void {
    for (const id of ["n2", "n3"]) this.receive(id, { type: "appended", matchIndex });
  }

  completeWrite(): void {
    this.raft.step({ type: "persisted", write: this.#writes.shift() }, this.now);
    this.drain();
  }

  wait(ms: number): void {
    for (const end = this.now + ms; this.now < end; this.tick(STEP_MS))
      for (const id of ["n2", "n3"]) this.receive(id, { type: "heartbeatResponse", readSeq: 0 });
  }
}

test("two commits in quick succession do not make the quorum's disks seem fast", () => {
  const leader = new SlowLeader();
  const first = leader.write();
  leader.wait(STEP_MS);
  const second = leader.write();
  leader.wait(SYNC_MS - STEP_MS);
  leader.commit(first);
  leader.wait(STEP_MS);
  leader.commit(second);
  leader.completeWrite();
  leader.wait(SYNC_MS);
  expect(leader.raft.status(leader.now)).toMatchObject({ diskLags: false, diskHangs: false });
  expect(leader.leads).toBe(true);
  leader.wait(3 * SYNC_MS + STEP_MS);
  expect(leader.leads).toBe(false);
});

test("a disk does not hang if a write waits for the previous one and for a new segment", () => {
  const slowerSyncMs = 1.3 * SYNC_MS;
  const leader = new SlowLeader();
  leader.write();
  const last = leader.write();
  leader.wait(SYNC_MS);
  leader.commit(last);
  leader.wait(slowerSyncMs - SYNC_MS);
  leader.completeWrite();
  leader.wait(3 * slowerSyncMs);
  expect(leader.leads).toBe(true);
  leader.wait(SYNC_MS);
  expect(leader.leads).toBe(false);
});
