/** `make soak`: runs the chosen parts, each on a cluster of its own. Exits with 1 if any fails. */
import { parseArgs } from "node:util";
import { BOUNDARIES } from "../../../support/aged-state.ts";
import { expireCertificates } from "./certificates.ts";
import { CHURN } from "./churn.ts";
import { crossBoundary } from "./counters.ts";
import { findLeaks } from "./leaks.ts";
import type { SoakOptions } from "./soak-cluster.ts";
import { passYears } from "./years.ts";

const PARTS = new Map<string, (options: SoakOptions) => Promise<void>>([
  ...BOUNDARIES.map((at) => [`counters-${Math.log2(at)}`, crossBoundary.bind(null, at)]),
  ["years", passYears],
  ["certificates", expireCertificates],
  ...Object.keys(CHURN).map((kind) => [`leaks-${kind}`, findLeaks.bind(null, kind)]),
]);

const { values } = parseArgs({
  options: {
    /** Comma-separated prefixes of the names of parts. */
    only: { type: "string", default: "" },
    count: { type: "string", default: "2000" },
    backups: { type: "string", default: "10000" },
    seconds: { type: "string", default: "30" },
    seed: { type: "string", default: String(Date.now()) },
  },
});

function refuse(problem: string): never {
  console.error(problem);
  process.exit(2);
}

function sizeOf(name: "count" | "backups" | "seconds"): number {
  if (!/^[1-9]\d*$/.test(values[name])) refuse(`--${name} must be a positive whole number`);
  return Number(values[name]);
}

function partsOf(prefix: string): string[] {
  const names = [...PARTS.keys()];
  const found = names.filter((name) => name.startsWith(prefix));
  return found.length > 0 ? found : refuse(`no part "${prefix}": choose from ${names.join(", ")}`);
}

const chosen = new Set(values.only.split(",").flatMap(partsOf));
const sizes = { count: sizeOf("count"), backups: sizeOf("backups"), seconds: sizeOf("seconds") };
const log = (text: string) => console.log(text.replace(/^/gm, "  "));
const failed: string[] = [];
for (const name of chosen) {
  console.log(`${name} (at ${Math.round(process.uptime())} s)`);
  await PARTS.get(name)({ ...sizes, seed: values.seed, log }).catch((error: Error) => {
    failed.push(name);
    log(`FAILED: ${error.message}`);
  });
}
console.log(`finished in ${Math.round(process.uptime())} s, with seed ${values.seed}`);
console.log(
  `${chosen.size - failed.length} passed, ${failed.length} failed ${failed.join(" ")}`.trim(),
);
// The clients of a failed part may still be retrying.
process.exit(failed.length === 0 ? 0 : 1);
