/** The metrics, read from `/metrics` of a real node. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { NodeProcess } from "../../test/support/node-process.ts";
import { freePorts } from "../../test/support/ports.ts";
import { code, prose, table } from "./markdown.ts";

export async function metrics(): Promise<string> {
  const families = (await scrape()).matchAll(/^# HELP (\S+) (.*)\n# TYPE \1 (\w+)$/gm);
  const all = [...families]
    .map(([, name = "", help = "", type = ""]) => ({ name, help, type }))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
  const { own = [], others = [] } = Object.groupBy(all, ({ name }) => {
    return name.startsWith("quorate_") ? "own" : "others";
  });
  const rows = own.map(({ name, help, type }) => [code(name), type, prose(help)]);
  const names = others.map(({ name }) => code(name)).join(", ");
  const text = `These metrics are named as in etcd, gRPC and Prometheus's libraries: ${names}.`;
  return `${table(["Metric", "Type", "Description"], rows)}\n\n${text}`;
}

/** A node describes all metrics, including those that have no samples yet. */
async function scrape(): Promise<string> {
  const [clients, peers] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const folder = mkdtempSync(join(tmpdir(), "quorate-docs-"));
  const flags = [`--data-dir=${folder}`, `--client-listen=${clients}`, `--peer-listen=${peers}`];
  const node = new NodeProcess(["serve", ...flags]);
  try {
    await node.waitForLog(/^ready to serve client requests/, 120_000);
    const response = await fetch(`http://${clients}/metrics`);
    if (!response.ok) throw new Error(`/metrics responded with ${response.status}`);
    return await response.text();
  } finally {
    await node.kill();
    rmSync(folder, { recursive: true });
  }
}
