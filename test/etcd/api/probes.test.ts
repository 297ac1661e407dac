/** The probes, the version and the health service of `quorate etcd`. */
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { idsOfSingleMemberCluster } from "../../../src/service/members/member-ids.nodejs.ts";
import { Auth } from "../../../src/etcd/proto/etcd_pb.ts";
import { Health } from "../../../src/etcd/proto/health_pb.ts";
import { bcrypt } from "../../../src/service/auth/bcrypt.nodejs.ts";
import { within } from "../../service/lab.ts";
import { type EtcdSite, startEtcdSite } from "./etcd-site.ts";
import { RpcClient } from "./rpc-client.ts";

let site: EtcdSite;
let client: RpcClient;

beforeAll(async () => {
  site = await startEtcdSite({}, { isEtcd: true });
  client = new RpcClient(site.url);
});

afterAll(async () => {
  client.close();
  await site.close();
});

async function get(path: string) {
  const { status, text } = await site.site.send(path);
  return [status, text];
}

const unhealthy = (reason: string) => [503, JSON.stringify({ health: "false", reason })];

test.each([
  ["/health?unknown=1", '{"health":"true","reason":""}'],
  ["/livez?unknown=1", "ok\n"],
  ["/livez?verbose", "[+]serializable_read ok\nok\n"],
  ["/livez?verbose=false&exclude=serializable_read", "ok\n"],
  ["/livez/serializable_read", "ok\n"],
  ["/readyz/non_learner?verbose", "[+]non_learner ok\nok\n"],
  [
    "/readyz?verbose&exclude=non_learner&exclude=serializable_read",
    "[+]data_corruption ok\n[+]linearizable_read ok\nok\n",
  ],
  ["/version", '{"etcdserver":"3.7.4","etcdcluster":"3.7.0","storage":"3.7.0"}'],
])("GET %s succeeds with etcd's response body", async (path, body) => {
  expect(await get(path)).toEqual([200, body]);
});

test.each([
  ["noSpace", "NOSPACE", 200],
  ["corrupt", "CORRUPT", 503],
])("the alarm %s fails /health unless it is excluded", async (kind, name, readiness) => {
  const alarm = { kind, member: "1", neededBytes: 0 };
  await site.service.alarms.change({ ...alarm, isOn: true }, within());
  expect(await get("/health?serializable=true")).toEqual(unhealthy(`ALARM ${name}`));
  expect((await get(`/health?exclude=other&exclude=${name}`))[0]).toBe(200);
  expect((await get("/readyz"))[0]).toBe(readiness);
  await site.service.alarms.change({ ...alarm, isOn: false }, within());
});

test("/health fails and counts the failure if the read barrier times out", async () => {
  const failures = () =>
    site.site.gate.health.counts.find(({ type }) => type === "health")?.failures ?? 0;
  const before = failures();
  vi.spyOn(site.service, "tryCatchUp").mockResolvedValueOnce(false);
  expect(await get("/health")).toEqual(unhealthy("RANGE ERROR:etcdserver: request timed out"));
  expect(failures()).toBe(before + 1);
});

test("a single-member cluster gets the same ids as etcd with default settings", () => {
  expect(idsOfSingleMemberCluster(["http://localhost:2380"], "etcd-cluster")).toEqual({
    memberId: 0x8e9e05c52164694dn,
    clusterId: 0xcdf818194e3a8c32n,
  });
});

test("the health service rejects named services", async () => {
  const service = "etcdserverpb.KV";
  const unknown = { code: 5, message: "unknown service" };
  expect(await client.call(Health.method.check, { service })).toEqual(unknown);
  const watch = client.open(Health.method.watch).send({ service });
  watch.stream.end();
  expect(await watch.response(0)).toMatchObject({ status: 3 });
});

test("hashedPassword accepts only a bcrypt hash", async () => {
  const name = "root";
  await client.call(Auth.method.userAdd, { name, password: "old" });
  const change = (hash: string) =>
    client.call(Auth.method.userChangePassword, { name, hashedPassword: btoa(hash) });
  expect(await change(await bcrypt("new", 4))).toHaveProperty("header");
  expect(await change("plain")).toMatchObject({ code: 3 });
  await client.call(Auth.method.userGrantRole, { user: name, role: name });
  await client.call(Auth.method.authEnable, {});
  const signIn = (password: string) => client.call(Auth.method.authenticate, { name, password });
  expect(await signIn("new")).toHaveProperty("token");
  expect(await signIn("old")).toMatchObject({ code: 3 });
});
