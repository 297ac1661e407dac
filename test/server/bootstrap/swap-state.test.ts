/** A member installs a received state only if it is exactly the source's file. */
import { expect, test } from "vitest";
import { openEtcdSource } from "../../../src/server/bootstrap/swap/etcd-source.ts";
import { memberPathsOf } from "../../../src/server/bootstrap/directory/member-directory.ts";
import { withLockedDisk } from "../../../src/server/bootstrap/offline-disk.ts";
import {
  buildState,
  clearState,
  STATE_FILE,
  StateReceiver,
} from "../../../src/server/bootstrap/swap/state.ts";
import { openStorage } from "../../../src/core/storage/open.ts";
import { fixtureOf } from "../../etcd/files/fixtures.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

async function builtState() {
  const path = temporaryFolder();
  fixtureOf("3.4").unpack("stopped", path);
  const source = await openEtcdSource(memberPathsOf(path).etcd, {
    config: { forcesNewCluster: false },
    log: { info() {}, warn() {} },
    signal: new AbortController().signal,
  });
  return withLockedDisk(path, async (disk) => {
    const plan = await buildState({ disk, path }, source, 7);
    return { plan, file: Buffer.from(disk.read(STATE_FILE)) };
  }).finally(() => source.close());
}

test("a state transfer discards damaged data, and ignores out-of-order chunks", async () => {
  const { plan, file } = await builtState();
  const path = temporaryFolder();
  await withLockedDisk(path, async (disk) => {
    let receiver = new StateReceiver({ disk, path }, plan);
    await receiver.accept(0, file.toReversed());
    expect(await receiver.finish()).toBe("damaged");
    expect(disk.list()).not.toContain(STATE_FILE);

    await clearState(disk);
    receiver = new StateReceiver({ disk, path }, plan);
    const [head, tail] = [file.subarray(0, 100), file.subarray(100)];
    expect(await receiver.accept(100, tail)).toEqual({ type: "want", offset: 0 });
    await Promise.all([receiver.accept(0, head), receiver.accept(0, head)]);
    expect(await receiver.accept(100, file)).toEqual({ type: "want", offset: 100 });
    expect(await receiver.finish()).toBe("incomplete");
    await receiver.accept(100, tail);
    expect(await receiver.finish()).toBe("installed");
    expect(file.equals(disk.read(STATE_FILE))).toBe(true);
    expect(openStorage(disk, { segmentBytesMax: 1e6 }).saved.hardState.term).toBe(7);
  });
});
