/** The clusters of the decision table. Most have three log segments and two snapshots. */
import { PeerRegistry } from "../../../src/core/driver/identity.ts";
import { configurationOf } from "../../../src/core/raft/membership.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { writeInitialState } from "../../../src/server/bootstrap/initial-state.ts";
import { convertedMemberIdentity } from "../../../src/server/bootstrap/swap/converted-membership.ts";
import { restore } from "../../../src/server/offline/restore.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { backupIn } from "../bootstrap/data-dirs.ts";
import { Site, urlOf } from "./machines.ts";
import { onRealFiles, recoverAndStart } from "./operator.ts";

const names = (count) => Array.from({ length: count }, (_, at) => `n${at + 1}`);
const converged = (site) => site.waitFor("the cluster converges", () => site.isConverged);

async function restored(machine, shared) {
  shared.file ??= (await backupIn(temporaryFolder())).file;
  await onRealFiles(machine, (dataDir) => restore(shared.file, { ...machine.config, dataDir }));
}

async function converted({ site, id, disk, founders }) {
  const members = founders.map((name, at) => {
    return { id: BigInt(at + 1), name, peerUrls: [urlOf(name)], clientUrls: [], isLearner: false };
  });
  const memberId = BigInt(founders.indexOf(id) + 1);
  let isDone = false;
  void writeInitialState(disk, id, {
    identity: convertedMemberIdentity({ cluster: "from-etcd", memberId, members }),
    position: { index: 1, term: 1, time: 0 },
    chunks: new KvStore().freeze().chunks(),
    log: { hardState: { term: 1, vote: null }, entries: [] },
  }).then(() => (isDone = true));
  await site.waitFor("the state is written", () => isDone);
}

const join = (ids, joinsAsLearner) => async (site) => {
  for (const id of ids) {
    Object.assign(site.add(id, null), { joinsAsLearner }).start();
    await converged(site);
  }
};

const remove = (ids) => async (site) => {
  for (const id of ids) {
    site.leaders[0].node.change([{ type: "remove", id }], () => {});
    await site.runUntil(() => false, 200);
    site.machine(id).kill();
    site.machines = site.machines.filter((each) => each.id !== id);
    await converged(site);
  }
};

const promote = (id) => async (site) => {
  site.leaders[0].node.change([{ type: "promote", id }], () => {});
  await site.runUntil(() => false, 500);
};

/** Flips a bit of `key` in the log. */
export function damageKey({ disk }, key) {
  for (const name of disk.list().filter((each) => each.endsWith(".log"))) {
    const bytes = disk.read(name);
    const at = Buffer.from(bytes).indexOf(key);
    if (at >= 0) disk.corrupt(name, bytes.with(at, bytes[at] ^ 4));
  }
}

/** The first incident costs the keys `gone-*`, unless other members have them. */
const repaired = (how) => async (site) => {
  const machine = site.machine("n1");
  const firstGone = machine.core.log.lastIndex + 1;
  for (const key of ["gone-1", "gone-2", "gone-3"]) await site.write(key);
  await converged(site);
  await machine.stop();
  if (how !== "cut") damageKey(machine, "gone-1");
  if (how === "rebuilt") machine.start();
  else await recoverAndStart(machine, "n1", how === "cut" ? firstGone : undefined);
  await converged(site);
};

const repairedBefore = (founders, ...incidents) => {
  return { founders, changes: incidents.map(repaired), victims: ["n1"], hasSnapshots: false };
};

/** A node that has just joined two voters has heard from only one of them. */
const justJoined = (id, isLearner) => {
  const finish = (site) => {
    const heard = configurationOf({ voters: ["n1"] });
    new PeerRegistry(site.machine(id).disk).forgetRemoved(heard, Infinity);
    return site.runUntil(() => false, 100);
  };
  return { founders: 2, changes: [join([id], isLearner)], victims: [id], finish };
};

/** `victims` has one node of each role. */
export const CLUSTERS = {
  "one voter": { founders: 1, victims: ["n1"] },
  "two voters": { founders: 2, victims: ["n1"] },
  "three voters": { founders: 3, victims: ["n1"] },
  "five voters": { founders: 5, victims: ["n1"] },
  "one voter and a learner": { founders: 1, changes: [join(["s"], true)], victims: ["n1", "s"] },
  "two voters and a learner": { founders: 2, changes: [join(["s"], true)], victims: ["n1", "s"] },
  "three voters and a learner": { founders: 3, changes: [join(["s"], true)], victims: ["s"] },
  "one voter grown to two": { founders: 1, changes: [join(["n2"])], victims: ["n1", "n2"] },
  "one voter grown to three": { founders: 1, changes: [join(["n2", "n3"])], victims: ["n1", "n2"] },
  "two voters grown to three": { founders: 2, changes: [join(["n3"])], victims: ["n1"] },
  "three voters shrunk to two": { founders: 3, changes: [remove(["n3"])], victims: ["n1"] },
  "three voters shrunk to one": { founders: 3, changes: [remove(["n2", "n3"])], victims: ["n1"] },
  "one voter replaced": { founders: 1, changes: [join(["n2"]), remove(["n1"])], victims: ["n2"] },
  "one restored voter": { founders: 1, prepare: restored, victims: ["n1"] },
  "three restored voters": { founders: 3, prepare: restored, victims: ["n1"] },
  "one converted voter": { founders: 1, prepare: converted, victims: ["n1"] },
  "three converted voters": { founders: 3, prepare: converted, victims: ["n1"] },
  "one voter recovered before": repairedBefore(1, "recovered"),
  "one voter recovered twice before": repairedBefore(1, "recovered", "recovered"),
  "one voter whose log was cut before": repairedBefore(1, "cut"),
  "three voters, one rebuilt before": repairedBefore(3, "rebuilt"),
  "two voters and a learner that has just joined": justJoined("s", true),
  "two voters and a third that has just joined": justJoined("n3", false),
  "two voters, one replaced by a learner": {
    founders: 2,
    changes: [join(["s"], true), promote("s"), remove(["n2"])],
    victims: ["s"],
  },
};

/**
 * Runs the cluster three times. The membership changes in the last run if `isLate`, so that only
 * the newest segment records it. Returns the machines, the keys, and earlier copies of each disk.
 */
export async function history(cluster, isLate) {
  const { founders, prepare, changes = [], finish, hasSnapshots = true } = cluster;
  const site = new Site("history");
  const [keys, copies, shared] = [[], [], {}];
  for (const id of names(founders)) {
    const machine = site.add(id, names(founders));
    await prepare?.(machine, shared);
  }
  const write = async () => {
    for (let count = 0; count < 2; count++) {
      keys.push(`key-${String(keys.length).padStart(2, "0")}`);
      await site.write(keys.at(-1));
    }
    await site.runUntil(() => false, 300);
    copies.push(new Map(site.machines.map(({ id, disk }) => [id, disk.copy()])));
  };
  for (let run = 0; run < 3; run++) {
    for (const machine of site.machines) machine.start();
    await converged(site);
    await write();
    if (run === (isLate ? 2 : 0)) for (const change of changes) await change(site);
    await write();
    if (run < 2 && hasSnapshots) for (const { node } of site.machines) node.saveSnapshot(() => {});
    await write();
    for (const machine of site.machines) await machine.stop();
  }
  await finish?.(site);
  return { machines: site.machines, keys, copies };
}
