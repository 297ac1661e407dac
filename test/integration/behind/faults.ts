/** The rows of the table: faults of one member, and of all members. */
import { setTimeout as sleep } from "node:timers/promises";
import { eventually, until } from "../../support/until.ts";
import { WINDOW_BYTES } from "./servers.ts";

/** Longer than any member may be behind without telling its clients, unless commits are slow. */
const OUTLAST_MS = 17_000;

/** Writes more than a leader sends to a member that acknowledges nothing. */
async function fillWindow({ victim, healthy }) {
  // A leader has all entries, so the window matters only once it has stepped down.
  await until("another member leads", async () => {
    await healthy.put("small", "x");
    return victim.node.status().role !== "leader";
  });
  for (let left = 3; left > 0; left--) await healthy.put("large", "x".repeat(WINDOW_BYTES));
}

/** Returns a function that ends the hang. */
function hangDisk(server) {
  const held = [];
  server.onWrite = ({ write }) => held.push(write);
  return () => {
    server.onWrite = null;
    for (const write of held.splice(0)) write();
  };
}

/** A queue builds up, as on a link with too little bandwidth. Messages never stop arriving. */
function congest({ proxy }, { growth, delayMaxMs }) {
  const startedAt = performance.now();
  const timer = setInterval(() => {
    const ms = Math.min(growth * (performance.now() - startedAt), delayMaxMs);
    proxy.slowDown({ minMs: ms, maxMs: ms });
  }, 20);
  return () => {
    clearInterval(timer);
    proxy.heal();
  };
}

function dropIncoming({ victim, others }) {
  for (const { name, proxy } of others) {
    victim.proxy.dropRequests(name);
    proxy.dropResponses(victim.name);
  }
}

function dropEntries({ node }) {
  const receive = node.receive.bind(node);
  node.receive = (messages) => receive(messages.filter(({ entries }) => !entries?.length));
}

function heal({ all }) {
  for (const { proxy } of all) proxy.heal();
}

export const FAULTS_OF_ONE = {
  "a full disk": {
    async inject(cluster) {
      const full = Object.assign(new Error("no space left on device"), { code: "ENOSPC" });
      cluster.victim.onWrite = ({ fail }) => setImmediate(() => fail(full));
      cluster.defer(() => (cluster.victim.onWrite = null));
      await fillWindow(cluster);
    },
  },

  "a hung disk": {
    async inject(cluster) {
      cluster.defer(hangDisk(cluster.victim));
      await fillWindow(cluster);
    },
  },

  "a link that is too slow": {
    // The leader's requests time out before they arrive.
    hidesLeader: true,
    async inject({ victim, others, healthy, defer }) {
      // A leader with such a link would keep the majority from committing, so it hands over.
      await eventually(() => healthy.cluster.transfer(others[0].name));
      defer(congest(victim, { growth: 7, delayMaxMs: 120_000 }));
      await sleep(8_000);
    },
  },

  "a link that only receives": {
    async inject(cluster) {
      for (const { proxy } of cluster.others) proxy.dropRequests(cluster.victim.name);
      cluster.defer(() => heal(cluster));
      await fillWindow(cluster);
    },
  },

  "a link that only sends": {
    hidesLeader: true,
    async inject(cluster) {
      dropIncoming(cluster);
      cluster.defer(() => heal(cluster));
    },
  },

  "a pending snapshot": {
    settings: { "snapshot-entries": 20 },
    async inject(cluster) {
      const { victim, others, healthy } = cluster;
      let isOffered = false;
      victim.node.receiveSnapshot = (_chunk, respond) => {
        isOffered = true;
        cluster.defer(() => respond({ type: "refused", reason: "not_wanted" }));
      };
      dropIncoming(cluster);
      await until("the entries that the member needs are compacted", async () => {
        await Promise.all(Array.from({ length: 10 }, () => healthy.put("small", "x")));
        const { lastIndex } = victim.node.status();
        return others.every(({ node }) => node.status().firstIndex > lastIndex + 20);
      });
      // Entries that still wait in an outbox could make the snapshot unnecessary.
      dropEntries(victim);
      heal(cluster);
      await until("the leader offers a snapshot", () => isOffered);
    },
  },

  "a recovery": {
    async inject(cluster) {
      const { victim } = cluster;
      // The recovery lasts while the entries do not arrive.
      dropEntries(victim);
      victim.node.enqueue({ type: "rolledBack" });
      await until("the member is recovering", () => victim.node.status().isRecovering);
    },
  },

  "a quarantine": {
    async inject({ victim }) {
      const { store, service } = victim.parts;
      store.digestAt = () => "0".repeat(store.digest.length);
      await until("the member is quarantined", () => service.consistencyCheck.isCorrupt);
    },
  },

  "a removal": {
    inject: ({ victim, healthy }) => eventually(() => healthy.cluster.remove(victim.name)),
  },
};

async function keepWriting({ healthy }, { clients, bytes }) {
  const endsAt = performance.now() + OUTLAST_MS;
  const write = async () => {
    while (performance.now() < endsAt) await healthy.put("load", "x".repeat(bytes));
  };
  await Promise.all(Array.from({ length: clients }, write));
}

/** Separates all members for longer than they may be behind. */
export async function outage(cluster) {
  for (const { proxy } of cluster.all) for (const { name } of cluster.all) proxy.cut(name);
  await sleep(OUTLAST_MS);
  await until("the member is behind", () => cluster.victim.parts.service.lag.hasReached("behind"));
  heal(cluster);
}

/** Each of these resolves when its fault has ended. */
export const FAULTS_OF_ALL = {
  async "all disks are slow, under large writes"(cluster) {
    for (const each of cluster.all) each.onWrite = ({ write }) => sleep(1_000).then(write);
    await keepWriting(cluster, { clients: 4, bytes: WINDOW_BYTES / 2 });
    for (const each of cluster.all) each.onWrite = null;
  },

  async "all disks hang"({ all, healthy }) {
    const releases = all.map(hangDisk);
    const written = healthy.put("load", "x");
    await sleep(OUTLAST_MS);
    for (const release of releases) release();
    await written;
  },

  async "all links are slow"(cluster) {
    const ends = cluster.all.map((each) => congest(each, { growth: 0.2, delayMaxMs: 200 }));
    await keepWriting(cluster, { clients: 1, bytes: 10 });
    for (const end of ends) end();
  },
};
