/** A write that is repeated with its idempotency key gets its first response, at any node. */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { ServiceError } from "../../src/net/request/errors.ts";
import { Lab } from "../service/lab.ts";
import { failureIn, Site } from "./site.ts";

let lab: Lab;
let sites: Site[];

beforeAll(async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  await lab.leader();
  sites = lab.nodes.map(({ id, service }) => {
    const site = new Site(id);
    site.gate.serve(service);
    return site;
  });
});

afterAll(async () => {
  for (const site of sites) await site.close();
  await lab.close();
});

async function send(method, url, body?, { at = 0, id = "" } = {}) {
  const headers = id === "" ? {} : { "idempotency-key": id };
  const reply = await sites[at].send(url, { method, headers, ...(body && { body }) });
  return { ...reply, json: JSON.parse(reply.text) };
}

async function compact() {
  const { json } = await send("PUT", "/v1/kv/other", { value: "" });
  expect((await send("POST", "/v1/admin/compact", { revision: json.mod_revision })).status).toBe(
    200,
  );
}

const txn = (...success) => ["POST", "/v1/txn", { success }];
const READING_WRITES = [
  ["put", "PUT", "/v1/kv/job?prev", { value: "taken" }],
  ["delete", "DELETE", "/v1/kv/job?prev", undefined],
  ["txn-put", ...txn({ put: { key: "job", value: "taken", prev: true } })],
  ["txn-delete", ...txn({ delete: { key: "job", prev: true } })],
  ["txn-delete-prefix", ...txn({ delete_prefix: { prefix: "jo", prev: true } })],
  ["txn-get", ...txn({ get: { prefix: "jo" } }, { delete: { key: "job" } })],
  [
    "txn-failure",
    "POST",
    "/v1/txn",
    {
      compare: [{ key: "job", exists: false }],
      success: [{ put: { key: "job", value: "new" } }],
      failure: [{ get: { key: "job" } }],
    },
  ],
];

test.each(READING_WRITES)(
  "%s returns its values again, and says so if they are compacted",
  async (id, method, url, body) => {
    await send("PUT", "/v1/kv/job", { value: "invoice" });
    const first = await send(method, url, body, { id });
    expect(first.text).toContain("invoice");
    await send("PUT", "/v1/kv/job", { value: "later" });
    for (const at of [0, 1, 2]) {
      const again = await send(method, url, body, { at, id });
      expect(again.headers["idempotency-replayed"]).toBe("true");
      expect([again.status, again.text]).toEqual([first.status, first.text]);
    }
    await compact();
    const late = await send(method, url, body, { id });
    expect(late).toMatchObject({ status: first.status, json: { values_omitted: true } });
    expect(late.text).not.toContain('"prev"');
  },
);

test.each([
  ["new-key", "PUT", "/v1/kv/new?prev", { value: "1" }],
  ["missing-key", "DELETE", "/v1/kv/missing?prev", undefined],
  ["no-prev", "PUT", "/v1/kv/other", { value: "1" }],
  ["no-items", ...txn({ get: { prefix: "missing" } }, { put: { key: "other", value: "1" } })],
])("%s has read no value, and needs no history", async (id, method, url, body) => {
  const first = await send(method, url, body, { id });
  await compact();
  expect((await send(method, url, body, { id })).text).toBe(first.text);
});

test("a put still shows its expiry after its lease or TTL has ended", async () => {
  await send("POST", "/v1/leases", { id: 77, ttl: 600 });
  const leased = () => send("PUT", "/v1/kv/a", { value: "1", lease: 77 }, { id: "leased" });
  const expiring = () => send("PUT", "/v1/kv/b", { value: "1", ttl: 600 }, { id: "expiring" });
  const first = [await leased(), await expiring()];
  await send("DELETE", "/v1/leases/77");
  await send("DELETE", "/v1/kv/b");
  expect((await leased()).json).toEqual({ ...first[0].json, ttl_ms: 0 });
  expect((await expiring()).json).toEqual({ ...first[1].json, ttl_ms: expect.any(Number) });
});

test("a repeat whose values cannot be read now is not called unapplied", async () => {
  await send("PUT", "/v1/kv/job", { value: "invoice" });
  const take = () => send("DELETE", "/v1/kv/job?prev", undefined, { id: "busy" });
  const first = await take();
  const reading = vi.spyOn(lab.nodes[0].store, "readReplay").mockImplementationOnce(() => {
    throw new ServiceError("OVERLOADED", "there is no memory");
  });
  onTestFinished(() => reading.mockRestore());
  expect(failureIn(await take())).toMatchObject({ code: "COMMIT_TIMEOUT", outcome: "unknown" });
  expect((await take()).text).toBe(first.text);
});

test("a repeat needs the permissions that the user has now", async () => {
  const { site, lab: single } = await Site.singleNode();
  onTestFinished(() => single.close());
  onTestFinished(() => site.close());
  const as = (user, method, url, body?, more = {}) => {
    const headers = { authorization: `Basic ${btoa(`${user}:secret`)}`, ...more };
    return site.send(url, { method, headers, ...(body && { body }) });
  };
  const grant = (right) =>
    as("root", "PUT", "/v1/roles/jobs", { permissions: [{ prefix: "job", right }] });
  await site.send("/v1/auth", { method: "PUT", body: { enabled: true, password: "secret" } });
  await grant("readwrite");
  await as("root", "PUT", "/v1/users/worker", { password: "secret", roles: ["jobs"] });
  await as("worker", "PUT", "/v1/kv/job", { value: "invoice" });
  const take = (user) => as(user, "DELETE", "/v1/kv/job?prev", null, { "idempotency-key": "id" });
  await take("worker");
  expect((await take("worker")).text).toContain("invoice");
  expect(failureIn(await take("root")).code).toBe("IDEMPOTENCY_CONFLICT");
  await grant("write");
  expect(failureIn(await take("worker")).code).toBe("PERMISSION_DENIED");
});
