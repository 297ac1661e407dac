/** The data and the load of the cluster in the screenshots. */
import { setTimeout as sleep } from "node:timers/promises";
import { Agent } from "undici";
import { call } from "../../test/support/client.ts";
import { POD } from "../../test/http/console/pod.ts";

export const POD_KEY = "/registry/pods/shop/web-7d9f";
const NAMESPACES = ["shop", "shop", "shop", "ci", "ci", "kube-system", "monitoring", "default"];
/** Kinds of Kubernetes objects, with their number and size. */
const KINDS = [
  ["policyreports", 1_100, 4_000],
  ["pods", 500, 5_000],
  ["events", 1_700, 700],
  ["secrets", 120, 9_000],
  ["configmaps", 100, 6_000],
  ["replicasets", 120, 3_000],
  ["deployments", 40, 4_000],
  ["leases", 30, 500],
] as const;
/** The kinds that the load writes and reads, the busiest most often. */
const WRITTEN = [0, 0, 0, 7, 7, 1, 2];
const READ = [1, 1, 1, 4, 4, 7, 3];

function objectAt(kindAt: number, at: number) {
  const [kind, count, size] = KINDS[kindAt] ?? KINDS[0];
  const name = `${kind.slice(0, -1)}-${at % count}`;
  const key = `/registry/${kind}/${NAMESPACES[(at % count) % NAMESPACES.length]}/${name}`;
  return { key, value: JSON.stringify({ name, spec: "x".repeat(size) }) };
}

async function fillRegistry(url: string): Promise<void> {
  const puts = KINDS.flatMap(([, count], kindAt) => {
    return Array.from({ length: count }, (_, at) => ({ put: objectAt(kindAt, at) }));
  });
  while (puts.length > 0) {
    await call(`${url}/v1/txn`, { method: "POST", body: { success: puts.splice(0, 100) } });
  }
  for (const body of [
    { prefix: "/registry/configmaps/", each_child: true, max_bytes: 5_000_000 },
    { prefix: "/registry/events/", max_keys: 4_000 },
    { prefix: "/registry/pods/", each_child: true, max_keys: 250 },
  ]) {
    await call(`${url}/v1/quotas`, { method: "PUT", body });
  }
}

/** Fills the store. Returns the revision before `app/` was last changed. */
export async function fill(url: string): Promise<number> {
  const send = async (method: "PUT" | "POST", path: string, body: unknown) => {
    return (await call(url + path, { method, body })).body;
  };
  const put = (key: string, value: unknown, terms = {}) => {
    const text = typeof value === "string" ? value : JSON.stringify(value, null, 2);
    return send("PUT", `/v1/kv/${encodeURIComponent(key)}`, { value: text, ...terms });
  };
  await fillRegistry(url);
  const config = { color: "green", limit: 5, features: { search: true, beta: false } };
  await put(POD_KEY, btoa(POD), { encoding: "base64" });
  await put("app/config", { ...config, features: { search: false } });
  await put("app/config", { ...config, features: { search: true } });
  await put("app/config", config);
  await put("app/flags/checkout", "on");
  await put("app/database/url", "postgres://db.internal:5432/shop");
  await put("billing/eu/rate", "0.21");
  const { mod_revision: revision } = await put("app/greeting", "Welcome back");
  await put("app/config", { ...config, color: "blue", limit: 8 });
  await put("app/flags/dark-mode", "off", { ttl: 3_600 });
  for (const [id, name] of ["api", "web", "worker"].entries()) {
    await send("POST", "/v1/leases", { id: id + 1, ttl: 300 * (id + 1) });
    await put(`services/${name}/10.0.0.${id + 7}`, { port: 8080 }, { lease: id + 1 });
  }
  await send("POST", "/v1/locks/deploy", { owner: "ci-runner-2", ttl: 600 });
  await send("POST", "/v1/locks/nightly-report", { owner: "worker-3", ttl: 900 });
  const permissions = [
    { prefix: "app/", right: "readwrite" },
    { key: "billing/eu/rate", right: "read" },
  ];
  await send("PUT", "/v1/roles/app", { permissions });
  await send("PUT", "/v1/roles/ops", {
    permissions: [{ prefix: "", right: "read" }],
    operator: true,
  });
  await send("PUT", "/v1/users/shop", { password: "a long password", roles: ["app"] });
  await send("PUT", "/v1/users/deploy", { roles: ["app", "ops"] });
  await send("POST", "/v1/tokens", { user: "deploy", purpose: "release pipeline" });
  return Number(revision);
}

/** Writes and reads in waves until the signal is aborted. */
export async function work(url: string, signal: AbortSignal): Promise<void> {
  // Only Linux has these addresses by default.
  const hosts = process.platform === "linux" ? [11, 12, 13] : [];
  const clients = hosts.map((host) => new Agent({ localAddress: `127.0.0.${host}` }));
  for (let turn = 0; !signal.aborted; turn += 1) {
    const wave = 1 + Math.sin(turn / 15) / 2 + Math.random() / 3;
    const requests = Array.from({ length: Math.round(6 * wave) }, (_, at) => {
      const isWrite = at % 3 === 0;
      const kindAt = (isWrite ? WRITTEN : READ)[(turn + at) % READ.length] ?? 0;
      const { key, value } = objectAt(kindAt, turn);
      const dispatcher = clients[[0, 1, 0, 0, 2][at % 5] ?? 0];
      const write = { method: "PUT", body: { value } } as const;
      const path = `/v1/kv/${encodeURIComponent(key)}`;
      return call(url + path, { ...(dispatcher && { dispatcher }), ...(isWrite && write) });
    });
    await Promise.allSettled([...requests, sleep(200)]);
  }
}
