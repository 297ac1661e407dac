/**
 * `node test/etcd/api/fields/record.ts ETCD PROTO…` records the response fields that etcd declares,
 * and those that it sets. ETCD is its program. The other arguments are its files rpc.proto,
 * kv.proto, auth.proto, v3lock.proto and v3election.proto.
 */
import { deepStrictEqual } from "node:assert";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePorts } from "../../../support/ports.ts";
import { until } from "../../../support/until.ts";
import { Members } from "../../files/members.ts";
import { tour } from "./tour.ts";
import { overGateway, overGrpc, type Transport } from "./transports.ts";

/** The number and type of each field that a response can contain, at any depth. */
function declaredIn(proto: string): Record<string, string> {
  const text = proto.replaceAll(/\/\/.*/g, "");
  const messages = new Set(Array.from(text.matchAll(/returns \((?:stream )?(\w+)/g), (m) => m[1]));
  const fields: Record<string, string> = {};
  for (const message of messages) {
    const [body = ""] = new RegExp(`^message ${message} ?\\{.*?^\\}`, "ms").exec(text) ?? [];
    const declarations = body.matchAll(/^\s*(repeated )?(?:\w+\.)?(\w+) +(\w+) *= *(\d+)/gm);
    for (const [, repeated = "", type, name, number] of declarations) {
      fields[`${message}.${name}`] = `${number} ${repeated}${type}`;
      messages.add(type);
    }
  }
  return fields;
}

async function stepsOf(etcd: string, transport: Transport): Promise<Record<string, string>> {
  const ports = await freePorts(4);
  const [founder, both] = [new Members(ports.slice(0, 2)), new Members(ports)];
  try {
    const { cluster } = await founder.startAll([etcd, "--strict-reconfig-check=false"]);
    await cluster.memberAdd({ peerURLs: [`http://127.0.0.1:${ports[3]}`], isLearner: true });
    both.start(1, [etcd, "--initial-cluster-state=existing"]);
    await until("the learner is ready", () => both.logs[1].includes("ready to serve client"));
    // etcd saves its storage version some time after its start.
    const { maintenance } = both.clients(0);
    await until("snapshots have a version", async () => {
      return (await Array.fromAsync(maintenance.snapshot({})))[0].version !== "";
    });
    return (await tour(transport, { leader: both.url(0), learner: both.url(1) })).steps;
  } finally {
    await Promise.all([founder.close(), both.close()]);
  }
}

const [etcd, ...protos] = process.argv.slice(2);
const declared = declaredIn(protos.map((path) => readFileSync(path, "utf8")).join("\n"));
const steps = await stepsOf(etcd, overGrpc);
deepStrictEqual(await stepsOf(etcd, overGateway), steps);
const recorded = `${JSON.stringify({ declared, steps }, null, 2)}\n`;
writeFileSync(join(import.meta.dirname, "recorded.json"), recorded);
