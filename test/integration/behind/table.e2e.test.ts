/**
 * While a majority commits, each watch and each waiter on any running member gets an acknowledged
 * change, or a retryable error. Only etcd's calls that require no leader may wait without one.
 * test/service/lag/lag-monitor.slow.test.ts checks the time that this takes, on a simulated clock.
 */
import { beforeAll, describe, test, vi } from "vitest";
import { sampled } from "../../support/sized.ts";
import {
  CHANGE,
  CLIENTS_OF_ALL,
  CLIENTS_OF_ONE,
  etcdWatch,
  PATIENT_CLIENTS,
  RETRYABLE,
} from "./clients.ts";
import { FAULTS_OF_ALL, FAULTS_OF_ONE, outage } from "./faults.ts";
import { interceptWrites, startServers } from "./servers.ts";

/** Only a failing row waits this long. A long poll that ends with 304 also fails its row. */
const SILENCE_MAX_MS = 90_000;

// All clusters share one event loop. With more of them, a busy machine causes elections.
vi.setConfig({ maxConcurrency: 3 });
beforeAll(interceptWrites);

let lastStart = Promise.resolve();

/** Clusters start one at a time, because each start delays the event loop that all share. */
function startInTurn(...args) {
  const started = lastStart.then(() => startServers(...args));
  lastStart = started.catch(() => {});
  return started;
}

async function openClients(cluster, all = { ...CLIENTS_OF_ALL, ...CLIENTS_OF_ONE }) {
  const clients = {};
  // Those with a time limit start last.
  for (const [name, open] of Object.entries(all)) clients[name] = await open(cluster);
  return clients;
}

/** Makes all changes, and waits until no client has an outcome that `isAllowed` rejects. */
async function expectOutcomes(expect, clients, isAllowed) {
  await Promise.all(Object.values(clients).map(({ change }) => change()));
  const wrongCells = async () => {
    const cells = [];
    for (const [name, client] of Object.entries(clients)) {
      const outcome = await client.outcome();
      if (!isAllowed(name, outcome)) cells.push(`${name}: ${outcome ?? "silence"}`);
    }
    return cells;
  };
  await expect.poll(wrongCells, { timeout: SILENCE_MAX_MS, interval: 250 }).toEqual([]);
}

describe.concurrent("the clients of a member", () => {
  test.for(Object.keys(FAULTS_OF_ALL))("keep waiting while %s", async (fault, context) => {
    const cluster = await startInTurn("follower", {}, context.onTestFinished);
    const clients = await openClients(cluster);
    await FAULTS_OF_ALL[fault](cluster);
    await expectOutcomes(context.expect, clients, (_name, outcome) => outcome === CHANGE);
  });

  const roles = ["follower", "learner", "leader"];
  test.for(roles)("outlast an outage at a %s, if they require no leader", async (role, context) => {
    const cluster = await startInTurn(role, {}, context.onTestFinished);
    const clients = await openClients(cluster, PATIENT_CLIENTS);
    await outage(cluster);
    await expectOutcomes(context.expect, clients, (_name, outcome) => outcome === CHANGE);
  });

  const rows = Object.keys(FAULTS_OF_ONE).flatMap((fault, at) =>
    sampled(roles, 3, at).map((role) => [role, fault]),
  );
  test.for(rows)("are not left waiting by a %s with %s", async ([role, fault], context) => {
    const { settings, inject, hidesLeader } = FAULTS_OF_ONE[fault];
    const cluster = await startInTurn(role, settings, context.onTestFinished);
    const plainWatch = await etcdWatch(cluster, "plain", {});
    const clients = await openClients(cluster);
    await inject(cluster);
    await expectOutcomes(context.expect, clients, (name, outcome) => {
      if (hidesLeader && name in PATIENT_CLIENTS) return outcome === null;
      return outcome === CHANGE || (outcome === RETRYABLE && name in CLIENTS_OF_ONE);
    });
    await context.expect
      .poll(() => fetch(`${cluster.victim.url}/readyz`))
      .toHaveProperty("status", 503);
    // As in etcd, a watch that requires no leader stays open, unless the member has left.
    const hasLeft = fault === "a quarantine" || fault === "a removal";
    context.expect(plainWatch.outcome()).toBe(hasLeft ? RETRYABLE : null);
  });
});
