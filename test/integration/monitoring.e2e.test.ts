/** Metrics, alerts and the overview of a cluster, including while a node is killed. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { KV } from "../../src/etcd/proto/etcd_pb.ts";
import { RpcClient } from "../etcd/rpc-client.ts";
import { eventually } from "../support/eventually.ts";
import { call, put } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";

const DEPLOY = join(import.meta.dirname, "../../deploy");
const ALERTS = join(DEPLOY, "prometheus/quorate-alerts.yml");

interface Overview {
  readonly health: { readonly state: string; readonly text: string };
  readonly cluster: { readonly leader: string | null };
  readonly members: readonly { readonly name: string; readonly reachable: boolean }[];
  readonly rates: { readonly writes_per_s: number };
  readonly events: readonly { readonly id: string; readonly text: string }[];
}

let cluster: Cluster;

beforeAll(async () => {
  cluster = await Cluster.start();
});

afterAll(() => cluster[Symbol.asyncDispose]());

async function overviewAt(at: { readonly url: string }): Promise<Overview> {
  return (await call(`${at.url}/v1/overview`)).body as unknown as Overview;
}

test("a node exports every metric that the alerts and the dashboard use", async () => {
  const [node] = cluster.members;
  const text = await (await fetch(`${node?.url}/metrics`)).text();
  const had = new Set([...text.matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => name));
  const files = [ALERTS, join(DEPLOY, "grafana/quorate.json")];
  const asked = files.flatMap((file) => {
    const names = readFileSync(file, "utf8").matchAll(/\b(\w+)\{job=/g);
    return [...names].map(([, name = ""]) => name.replace(/_(bucket|count)$/, ""));
  });
  expect(asked.length).toBeGreaterThan(30);
  // Prometheus makes `up` itself.
  expect(asked.filter((name) => name !== "up" && !had.has(name))).toEqual([]);
});

test("a new node has the series that etcd's alerts and dashboard use", async () => {
  const text = await (await fetch(`${cluster.members[1]?.url}/metrics`)).text();
  const call = (type: string, service: string, method: string) =>
    `grpc_type="${type}",grpc_service="etcdserverpb.${service}",grpc_method="${method}"`;
  expect(text.split("\n")).toEqual(
    expect.arrayContaining([
      `grpc_server_started_total{${call("bidi_stream", "Watch", "Watch")}} 0`,
      `grpc_server_started_total{${call("server_stream", "Maintenance", "Snapshot")}} 0`,
      `grpc_server_handled_total{${call("unary", "KV", "Txn")},grpc_code="Unavailable"} 0`,
      `grpc_server_handling_seconds_count{${call("unary", "KV", "Txn")}} 0`,
      expect.stringMatching(/^etcd_disk_backend_commit_duration_seconds_count [1-9]/),
    ]),
  );
});

test("gRPC calls and HTTP requests are counted by status", async () => {
  const [node] = cluster.members;
  const url = node?.url ?? "";
  const client = new RpcClient(url);
  onTestFinished(() => client.close());
  await client.call(KV.method.put, { key: Buffer.from("k"), value: Buffer.from("v") });
  await client.call(KV.method.put, { key: Buffer.from("") }).catch(() => {});
  await call(`${url}/v1/kv/none`);
  const put = 'grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put"';
  const lines = [
    `grpc_server_started_total{${put}} 2`,
    `grpc_server_handled_total{${put},grpc_code="OK"} 1`,
    `grpc_server_handled_total{${put},grpc_code="InvalidArgument"} 1`,
    `grpc_server_handling_seconds_count{${put}} 2`,
    'quorate_http_requests_total{method="GET",route="/v1/kv/*",code="404"} 1',
  ];
  // A call is counted only when its connection reports that it has ended.
  await until("all are counted", async () => {
    const text = await (await fetch(`${url}/metrics`)).text();
    return lines.every((line) => text.includes(`\n${line}\n`));
  });
});

test("the overview shows the write rate, and the new leader after a failover", async () => {
  // Rates cover only the last seconds, so a stall could hide a single write.
  await until("writes are seen", async () => {
    await put(cluster.member("n1"), "k", "v");
    return (await overviewAt(cluster.member("n2"))).rates.writes_per_s > 0;
  });
  const leader = await cluster.leader();
  const [witness = leader] = cluster.members.filter((member) => member !== leader);
  onTestFinished(async () => {
    if (!leader.isRunning) leader.start();
    await cluster.ready();
  });
  await leader.kill();
  // An overview may be from the middle of an election, or lack the report of a busy node.
  await eventually(async () => {
    const after = await overviewAt(witness);
    expect([null, leader.name]).not.toContain(after.cluster.leader);
    expect(after.health).toEqual({
      state: "degraded",
      text: `2 of 3 voters are available, no more can fail; ${leader.name} is unreachable`,
      may_fail: 0,
    });
    const unreachable = after.members.filter(({ reachable }) => !reachable);
    expect(unreachable.map(({ name }) => name)).toEqual([leader.name]);
    const texts = after.events.map(({ text }) => text);
    const elected = RegExp(`^${after.cluster.leader} became the leader after \\d+\\.\\d\\d s$`);
    expect(texts).toContainEqual(expect.stringMatching(elected));
    expect(texts).toContain(`${leader.name} is unreachable`);
  });
  leader.start();
  await cluster.ready();
  await until("all is well", async () => (await overviewAt(witness)).health.state === "healthy");
  // A leader also reports that a member is back, unless it was elected in the meantime.
  const isStartEvent = ({ text }: { readonly text: string }) =>
    text === `${leader.name} has started`;
  await until("its start is told", async () =>
    (await overviewAt(witness)).events.some(isStartEvent),
  );
});

const toolMissing = ["prometheus", "promtool"].find((tool) => {
  return spawnSync(tool, ["--version"]).error !== undefined;
});

describe.skipIf(toolMissing)(toolMissing ? `${toolMissing} is missing` : "Prometheus", () => {
  test("accepts the configuration, and the alert rules pass their tests", () => {
    const cwd = join(DEPLOY, "prometheus");
    const config = spawnSync("promtool", ["check", "config", "prometheus.yml"], { cwd });
    expect(config.status, String(config.stdout)).toBe(0);
    const rules = spawnSync("promtool", ["test", "rules", "quorate-alerts.test.yml"], { cwd });
    expect(rules.status, String(rules.stdout)).toBe(0);
  });

  test("raises an alert when a node is killed", async () => {
    const folder = join(cluster.folder, "prometheus");
    const [port] = await freePorts(1);
    const url = `http://127.0.0.1:${port}`;
    cpSync(join(DEPLOY, "prometheus"), folder, { recursive: true });
    edit(join(folder, "prometheus.yml"), (text) => {
      const hosts = cluster.members.map((member) => `"${new URL(member.url).host}"`).join();
      return text
        .replace(/targets: .*/, `targets: [${hosts}]`)
        .replaceAll("interval: 15s", "interval: 1s");
    });
    edit(join(folder, "quorate-alerts.yml"), (text) => text.replace(/for: \d+[sm]/g, "for: 1s"));
    const args = [`--config.file=${folder}/prometheus.yml`, `--storage.tsdb.path=${folder}/data`];
    const prometheus = spawn("prometheus", [...args, `--web.listen-address=127.0.0.1:${port}`], {
      stdio: "ignore",
    });
    const exited = once(prometheus, "exit");
    onTestFinished(async () => {
      prometheus.kill("SIGKILL");
      await exited;
    });
    const ask = async (query: string): Promise<readonly { metric: Record<string, string> }[]> => {
      const search = new URLSearchParams({ query });
      const answer = await fetch(`${url}/api/v1/query?${search.toString()}`).catch(() => null);
      if (answer === null || !answer.ok) return [];
      return ((await answer.json()) as { data: { result: [] } }).data.result;
    };
    await until("all are scraped", async () => (await ask("up == 1")).length === 3);
    // These two alerts depend on the machine's speed, and stay active for minutes after a stall.
    const alerts = 'ALERTS{alertname!~"QuorateSlowDisk|QuorateManyElections"}';
    // Alerts may fire until the first scrapes report a leader.
    await until("no alert is left", async () => (await ask(alerts)).length === 0);
    const [, , victim] = cluster.members;
    await victim?.kill();
    const query = 'ALERTS{alertname="QuorateMemberDown",alertstate="firing"}';
    // A node that stalls for a second misses a scrape, and is down until the next one.
    const down = async () => (await ask(query)).map(({ metric }) => metric["instance"]);
    await expect.poll(down).toEqual([new URL(victim?.url ?? "").host]);
  });
});

function edit(file: string, change: (text: string) => string): void {
  writeFileSync(file, change(readFileSync(file, "utf8")));
}
