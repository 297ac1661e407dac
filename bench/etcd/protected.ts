/**
 * `make bench-protected`: what TLS and users cost on kept connections, in Quorate and in etcd, and
 * what a login storm does to other clients. An open and a protected cluster get the load in turns.
 * Reported are the medians of `ROUNDS` rounds, after one that does not count.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { setDefaultCACertificates } from "node:tls";
import { CertsFolder } from "../../src/certs/folder.ts";
import { median } from "../median.ts";
import { ETCD, flagsOf, type Kind, QUORATE, ServerCluster } from "./cluster.ts";
import { byHttp, type Load, type Measured } from "./loads.ts";

const ROUNDS = Number(process.env["ROUNDS"] ?? 7);
const SECONDS = Number(process.env["SECONDS"] ?? 4);
const PORT = 23_000;
const WRITES: Load = { work: "write", clients: 64, target: "leader" };
const READS: Load = { ...WRITES, work: "read" };
const STORM: Load = { work: "guess", clients: 400, target: "leader" };
/** The storm begins earlier, as it reaches its rate only when all its clients are connected. */
const STORM_LEAD_SECONDS = 6;

const certs = mkdtempSync(join(tmpdir(), "quorate-bench-"));

async function makeCertificates(): Promise<void> {
  const folder = new CertsFolder(certs, 1);
  await folder.makeAuthority();
  for (const name of ["n0", "n1", "n2"]) await folder.certify({ name, hosts: ["127.0.0.1"] });
  setDefaultCACertificates([readFileSync(join(certs, "ca.crt"), "utf8")]);
}

/** Both servers have the same flags for TLS. */
function withTls(kind: Kind): Kind {
  const command: Kind["command"] = (node) => {
    const own = join(certs, `n${node.at}`);
    const flags = flagsOf({
      "cert-file": `${own}.crt`,
      "key-file": `${own}.key`,
      "peer-cert-file": `${own}.crt`,
      "peer-key-file": `${own}.key`,
      "peer-trusted-ca-file": join(certs, "ca.crt"),
    });
    return [...kind.command(node).map((word) => word.replaceAll("http:", "https:")), ...flags];
  };
  return { ...kind, command };
}

/** Returns the token of a user who has a right to the keys of the loads, and no other. */
async function enableUsers({ urls: [url] }: ServerCluster): Promise<string> {
  const post = async (path: string, body: object) => {
    const request = { method: "POST", body: JSON.stringify(body) };
    const response = await fetch(`${url}/v3/auth/${path}`, request);
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
    return (await response.json()) as { readonly token: string };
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
async function inTurns(what: string, without: Run, withIt: Run) {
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
    "per second": change("perSecond"),
    "processor µs": change("cpuMicros"),
    "p99 ms": change("p99", 1),
  };
}

async function inStorm(cluster: ServerCluster, run: Run): Promise<Measured> {
  const [others, storm] = await Promise.all([
    sleep(STORM_LEAD_SECONDS * 1_000).then(run),
    byHttp(cluster, STORM, STORM_LEAD_SECONDS + SECONDS),
  ]);
  process.stderr.write(`${Math.round(storm.perSecond)} wrong passwords a second\n`);
  return others;
}

async function measure(kind: Kind): Promise<void> {
  const open = new ServerCluster(kind, PORT);
  const closed = new ServerCluster(withTls(kind), PORT + 10, "https");
  try {
    await Promise.all([open.ready(), closed.ready()]);
    closed.authorization = await enableUsers(closed);
    const rows = [];
    for (const load of [WRITES, READS]) {
      const name = `${kind.name}, ${load.work}s`;
      const run = () => byHttp(closed, load, SECONDS);
      rows.push(await inTurns(`${name}: TLS and users`, () => byHttp(open, load, SECONDS), run));
      if (kind !== QUORATE) continue;
      rows.push(await inTurns(`${name}: login storm`, run, () => inStorm(closed, run)));
    }
    console.table(rows);
  } finally {
    await open.stop();
    await closed.stop();
  }
}

try {
  await makeCertificates();
  await measure(QUORATE);
  await measure(ETCD);
} finally {
  rmSync(certs, { recursive: true });
}
