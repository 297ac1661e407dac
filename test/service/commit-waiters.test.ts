/** Whatever waits at a follower for a commit waits for neither a timer nor that follower's disk. */
import { afterEach, expect, test } from "vitest";
import { notifyingSink } from "../../src/core/watch/notifying-sink.ts";
import { eventually } from "../support/until.ts";
import { keyFor, Lab, type LabNode, linearizable, putOf, within } from "./lab.ts";

const LONG_MS = 300_000;

let lab: Lab;
afterEach(() => lab.close());

const write = (node: LabNode) => node.service.write(putOf("k", "v"), within(LONG_MS));

function acquire({ service }: LabNode, owner: string) {
  const request = { name: "job", owner, ttlMs: LONG_MS, waitMs: LONG_MS };
  return service.locks.acquire(request, within(LONG_MS));
}

/** Each starts to wait at the follower. `commit` ends that wait with a write at the leader. */
const WAITERS = {
  // Long polls, and etcd's locks and elections, use watches too.
  async "a watch"(leader: LabNode, { service, store }: LabNode) {
    const { promise, resolve, reject } = Promise.withResolvers();
    const sink = notifyingSink({ onChange: resolve, onFailure: reject, onAbort: reject });
    const kinds = new Set(["put"]);
    const selection = { key: keyFor("k"), end: keyFor("l"), kinds, withPrevious: false };
    const watch = service.watch({ selection, since: store.revision, sink }, within());
    return { done: promise.then(() => watch.close()), commit: () => write(leader) };
  },
  async "a lock's waiter"(leader: LabNode, follower: LabNode) {
    const { token } = await acquire(leader, "holder");
    const commit = () => leader.service.locks.release({ name: "job", token }, within());
    return { done: acquire(follower, "waiter"), commit };
  },
  async "a read of the next revision"(leader: LabNode, { service }: LabNode) {
    const call = { ...linearizable(), ...within(LONG_MS), minRevision: leader.store.revision + 1 };
    return { done: service.reads.get(keyFor("k"), null, call), commit: () => write(leader) };
  },
};

test.for(Object.keys(WAITERS))("%s learns of a commit at once", async (kind) => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  const follower = await lab.follower();
  const leader = await lab.leader();
  const isKnownToWait = () => leader.core.role.progress.get(follower.id).hasWaiters;
  const { done, commit } = await WAITERS[kind](leader, follower);
  await eventually(() => expect(isKnownToWait()).toBe(true));

  lab.stopClock();
  lab.isLost = ({ type, from }) => type === "appended" && from === follower.id;
  await commit();
  await done;
  expect(follower.store.revision).toBe(leader.store.revision);

  lab.isLost = () => false;
  await write(leader);
  await eventually(() => expect(isKnownToWait()).toBe(false));
});
