/**
 * `make bench-etcd`: compares three nodes of Quorate with three of etcd, running alternately. It
 * prints the medians of `ROUNDS` rounds and their ratios. Only the ratios carry over to other
 * machines. An extra first round warms up V8, and is not counted.
 *
 * `ONLY` is a regular expression that selects scenarios, `SECONDS` the duration of a load, and
 * `OBJECTS` the number of Kubernetes objects of 4 KiB. The HTTP scenarios compare Quorate's own API
 * with etcd's JSON gateway. All others use gRPC for both servers.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { median } from "../median.ts";
import { ETCD, QUORATE, ServerCluster, until } from "./cluster.ts";
import { type Figure, type Figures, type Scenario, STAGES, UNITS } from "./scenarios.ts";
import { prepareAll } from "./programs.ts";
import { Certificates } from "./tls.ts";

const ROUNDS = Number(process.env["ROUNDS"] || 5);
const ONLY = new RegExp(process.env["ONLY"] ?? "", "i");
const PORT = Number(process.env["PORT"] ?? 23_000);
/** After a pause, nodes may elect another leader. */
const SETTLE_MS = 1_000;

/** Runs `work` on each cluster while the other cluster is paused. */
async function runAlternately(
  clusters: readonly ServerCluster[],
  work: (cluster: ServerCluster) => Promise<void>,
): Promise<void> {
  for (const cluster of clusters) {
    for (const each of clusters) each.signal(each === cluster ? "SIGCONT" : "SIGSTOP");
    await sleep(SETTLE_MS);
    await cluster.ready();
    await until("a write is acknowledged", () => cluster.write(0));
    await work(cluster);
  }
}

async function measure(lines: readonly Scenario[], tls: Certificates | null): Promise<void> {
  const clusters = [new ServerCluster(QUORATE, PORT, tls), new ServerCluster(ETCD, PORT + 10, tls)];
  const results: { cluster: ServerCluster; line: Scenario; figures: Figures }[] = [];
  try {
    await runAlternately(clusters, async (cluster) => {
      for (const prepare of new Set(lines.map((line) => line.prepare))) await prepare?.(cluster);
    });
    for (let round = 0; round <= ROUNDS; round++) {
      process.stderr.write(round === 0 ? "warming up\n" : `round ${round} of ${ROUNDS}\n`);
      await runAlternately(clusters, async (cluster) => {
        for (const line of lines) {
          const figures = await line.measure(cluster);
          if (round > 0) results.push({ cluster, line, figures });
        }
      });
    }
  } finally {
    for (const cluster of clusters) await cluster.stop();
  }
  for (const line of lines) {
    for (const figure of Object.keys(line.goals) as Figure[]) {
      const medians = clusters.map((cluster) => {
        const own = results.filter((each) => each.cluster === cluster && each.line === line);
        return median(own.map(({ figures }) => figures[figure] ?? Number.NaN));
      });
      console.log(rowOf(line, figure, medians));
    }
  }
}

function rowOf({ name, goals }: Scenario, figure: Figure, [own = 0, etcd = 0]: number[]): string {
  const ratio = own / etcd;
  const goal = goals[figure] ?? null;
  const isMet = goal === null || (figure === "rate" ? ratio >= goal : ratio <= goal);
  const wanted = goal === null ? "" : `${figure === "rate" ? "≥" : "≤"} ${goal}`;
  const text = (value: number) => value.toLocaleString("en", { maximumSignificantDigits: 3 });
  const numbers = [text(own), text(etcd), ratio.toFixed(2)];
  return columns(name, `${figure}, ${UNITS[figure]}`, [...numbers, wanted, isMet ? "" : "missed"]);
}

function columns(name: string, figure: string, cells: readonly string[]): string {
  const row = name.padEnd(36) + figure.padEnd(12) + cells.map((cell) => cell.padStart(9)).join("");
  return row.trimEnd();
}

const stages = STAGES.map(({ hasTls, lines }) => {
  return { hasTls, lines: lines.filter(({ name }) => ONLY.test(name)) };
}).filter(({ lines }) => lines.length > 0);
if (stages.length === 0) throw new Error(`no line matches ONLY=${ONLY.source}`);
if (!(ROUNDS >= 1)) throw new Error("ROUNDS must be a number of at least 1");
prepareAll();
console.log(columns("", "", ["Quorate", "etcd", "ratio", "goal"]));
for (const { hasTls, lines } of stages) {
  const tls = hasTls ? await Certificates.make({ isMutual: true }) : null;
  try {
    await measure(lines, tls);
  } finally {
    tls?.remove();
  }
}
