/**
 * `make bench NAME=protected`: measures the cost of TLS and authentication on persistent
 * connections, in Quorate and in etcd, and the effect of a login storm on other clients. An open
 * and a protected cluster get the load alternately. It reports the medians of `ROUNDS` rounds,
 * after one warm-up round.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { median } from "../median.ts";
import { ETCD, type ServerKind, QUORATE, ServerCluster } from "./cluster.ts";
import { type Load, type Measured, runLoad } from "./loads.ts";
import { prepareAll } from "./programs.ts";
import { Certificates } from "./tls.ts";

const ROUNDS = Number(process.env["ROUNDS"] ?? 7);
const SECONDS = Number(process.env["SECONDS"] ?? 4);
const PORT = Number(process.env["PORT"] ?? 23_000);
/**
 * The login storm starts early, because it reaches its full rate only once all its clients connect.
 */
const STORM_LEAD_SECONDS = 6;
const WRITES: Load = { work: "write", clients: 64, seconds: SECONDS };
const READS: Load = { ...WRITES, work: "read" };
const STORM: Load = { work: "guess", clients: 400, seconds: STORM_LEAD_SECONDS + SECONDS };

/** Enables authentication. Returns the token of a user who can access only the load's keys. */
async function enableUsers(cluster: ServerCluster): Promise<string> {
  const post = async (path: string, body: object) => {
    const response = await cluster.request(0, `/v3/auth/${path}`, { body, timeoutMs: 10_000 });
    if (response === null) throw new Error(`${cluster.kind.name} refused ${path}`);
    return JSON.parse(response) as { readonly token: string };
  };
  const password = crypto.randomUUID();
  for (const name of ["root", "app"]) {
    await post("role/add", { name });
    await post("user/add", { name, password });
    await post("user/grant", { user: name, role: name });
  }
  const perm = { permType: "READWRITE", key: btoa("key-"), range_end: btoa("key.") };
  await post("role/grant", { name: "app", perm });
  await post("enable", {});
  return (await post("authenticate", { name: "app", password })).token;
}

type Run = () => Promise<Measured>;

/** Returns a row of the table. */
async function compareAlternately(what: string, without: Run, withIt: Run) {
  const rounds: (readonly [Measured, Measured])[] = [];
  for (let round = 0; round <= ROUNDS; round++) {
    process.stderr.write(`round ${round} of ${ROUNDS}: ${what}\n`);
    const both = [await without(), await withIt()] as const;
    if (round > 0) rounds.push(both);
  }
  const change = (of: keyof Measured, digits = 0) => {
    const from = median(rounds.map(([first]) => first[of]));
    const to = median(rounds.map(([, second]) => second[of]));
    return `${from.toFixed(digits)} → ${to.toFixed(digits)} (× ${(to / from).toFixed(2)})`;
  };
  return {
    what,
    "per second": change("rate"),
    "processor µs": change("cpu"),
    "p99 ms": change("p99", 1),
  };
}

async function inStorm(cluster: ServerCluster, run: Run): Promise<Measured> {
  const [others, storm] = await Promise.all([
    sleep(STORM_LEAD_SECONDS * 1_000).then(run),
    runLoad(cluster, STORM),
  ]);
  process.stderr.write(`${Math.round(storm.rate)} wrong passwords a second\n`);
  return others;
}

async function measure(kind: ServerKind, tls: Certificates): Promise<void> {
  const open = new ServerCluster(kind, PORT);
  const closed = new ServerCluster(kind, PORT + 10, { tls });
  try {
    await Promise.all([open.ready(), closed.ready()]);
    closed.authorization = await enableUsers(closed);
    const rows = [];
    for (const load of [WRITES, READS]) {
      const name = `${kind.name}, ${load.work}s`;
      const run = () => runLoad(closed, load);
      rows.push(await compareAlternately(`${name}: TLS and users`, () => runLoad(open, load), run));
      if (kind !== QUORATE) continue;
      rows.push(await compareAlternately(`${name}: login storm`, run, () => inStorm(closed, run)));
    }
    console.table(rows);
  } finally {
    await open.stop();
    await closed.stop();
  }
}

prepareAll();
const certificates = await Certificates.make({ isMutual: false });
try {
  await measure(QUORATE, certificates);
  await measure(ETCD, certificates);
} finally {
  certificates.remove();
}
