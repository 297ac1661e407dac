/** Status and probe routes throughout a node's lifecycle. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { Lab, type LabNode } from "../service/lab.ts";
import { failureIn, type RequestOptions, Site } from "./site.ts";
import { eventually } from "../support/until.ts";

let site: Site;
let lab: Lab;
let node: LabNode;

beforeEach(async () => {
  lab = await Lab.start(["n1"]);
  site = new Site("n1");
  node = await lab.leader();
});

afterEach(async () => {
  await site.close();
  await lab.close();
});

const dataRequests: readonly (RequestOptions & { readonly url: string })[] = [
  { url: "/keys/k/" },
  { url: "/keys/k/?consistency=stale" },
  { url: "/keys/k/", method: "PUT", body: { value: "v" } },
  { url: "/keys/k/", method: "DELETE" },
  { url: "/v1/kv/k" },
  { url: "/v1/kv/k", method: "PUT", body: { value: "v" } },
  { url: "/v1/kv/k", method: "DELETE" },
];

async function ready(): Promise<{ status: number; text: string }> {
  const { status, text } = await site.send("/readyz?verbose");
  return { status, text };
}

describe("a starting node", () => {
  test.each(dataRequests)("fails $method $url with NOT_READY", async ({ url, ...options }) => {
    const reply = await site.send(url, options);
    expect(failureIn(reply)).toEqual({ status: 503, code: "NOT_READY", outcome: "not_applied" });
    expect(reply.headers).toMatchObject({ "retry-after": "1", "quorate-node": "n1" });
    expect(reply.headers).not.toHaveProperty("quorate-term");
  });

  test.each(["/v1/watch?key=k", "/v1/kv/k"])("tells an EventSource on %s to retry", async (url) => {
    const reply = await site.send(url, { headers: { accept: "text/event-stream" } });
    expect(reply.status).toBe(200);
    expect(reply.headers["content-type"]).toMatch(/^text\/event-stream/);
    const [, data = ""] = /^retry: 1000\nevent: error\ndata: (.*)\n\n+$/.exec(reply.text) ?? [];
    expect(JSON.parse(data)).toMatchObject({ code: "NOT_READY", retryable: true });
  });

  test("readiness checks can be excluded by their Quorate or etcd names", async () => {
    const reply = await site.send("/readyz?exclude=serializable_read&verbose&exclude=unknown");
    expect(reply).toMatchObject({ status: 200, text: "[+] same-state\nok\n" });
    expect((await site.send("/readyz?exclude=started")).status).toBe(200);
  });

  test("is live, but not ready", async () => {
    expect(await site.send("/livez")).toMatchObject({ status: 200, text: "ok\n" });
    expect(await ready()).toEqual({
      status: 503,
      text: "[-] started\n[+] not-stopping\n[+] same-state\n[+] member\nnot ready\n",
    });
    expect(await site.send("/readyz")).toMatchObject({ status: 503, text: "not ready\n" });
    expect(failureIn(await site.send("/v1/status"))).toMatchObject({ code: "NOT_READY" });
    expect(JSON.parse((await site.send("/version")).text)).toEqual({
      version: "1.2.3",
      api: "v1",
      etcdserver: "3.7.4",
      etcdcluster: "3.7.0",
      storage: "3.7.0",
    });
  });

  test("reports what it is waiting for", async () => {
    site.gate.waitsFor = "the others";
    for (const path of ["/keys/k/", "/v1/status"]) {
      const { text } = await site.send(path);
      expect(JSON.parse(text)).toMatchObject({
        code: "NOT_READY",
        error: "waiting for the others",
      });
    }
    expect((await ready()).text).toContain("[-] started: waiting for the others\n");
    site.gate.waitsFor = null;
    expect(JSON.parse((await site.send("/v1/status")).text)).toMatchObject({
      error: "this node is starting",
    });
  });
});

describe("a running node", () => {
  test("is ready", async () => {
    site.gate.serve(node.service);
    const names = [
      "started",
      "leader",
      "caught-up",
      "certain",
      "disk",
      "space",
      "not-stopping",
      "same-state",
      "member",
    ];
    await eventually(async () => {
      expect(await ready()).toEqual({
        status: 200,
        text: `${names.map((name) => `[+] ${name}\n`).join("")}ok\n`,
      });
    });
    const reply = await site.send("/readyz");
    expect(reply).toMatchObject({ status: 200, text: "ok\n" });
    expect(reply.headers["content-type"]).toBe("text/plain; charset=utf-8");
    expect(await site.send("/readyz", { method: "HEAD" })).toMatchObject({ status: 200, text: "" });
  });

  test("reports its status", async () => {
    site.gate.serve(node.service);
    await site.send("/keys/k/", { method: "PUT", body: { value: "v" } });
    const reply = await site.send("/v1/status");
    expect(reply.status).toBe(200);
    expect(JSON.parse(reply.text)).toMatchObject({
      name: "n1",
      client_url: "http://n1.test:4001",
      version: "1.2.3",
      role: "leader",
      term: 1,
      leader: "n1",
      leader_url: "http://n1.test:4001",
      last_contact_ms: 0,
      in_doubt: false,
      disk_hangs: false,
      revision: 2,
      keys: 1,
      digest: { commands: 2, chain: node.store.digest, agreed: null },
      // The first two entries start the leader's term and raise the format version.
      log: { first: 1, last: 3, committed: 3, applied: 3, snapshot: 0 },
      scrub: { rounds: 2, damages: 1 },
      voters: ["n1"],
      learners: [],
      removed: false,
      quarantined: false,
    });
    const { p50, p99, max } = JSON.parse(reply.text).loop_delay_ms;
    expect(p50).toBeLessThanOrEqual(p99);
    expect(p99).toBeLessThanOrEqual(max);
  });

  test.each(["/livez", "/readyz", "/v1/status", "/version"])(
    "%s rejects other parameters",
    async (url) => {
      site.gate.serve(node.service);
      const reply = await site.send(`${url}?x=1`);
      expect(failureIn(reply)).toMatchObject({ status: 400, code: "INVALID_PARAM" });
    },
  );
});

describe("a stopping node", () => {
  test.each(dataRequests)("fails $method $url with SHUTTING_DOWN", async ({ url, ...options }) => {
    site.gate.serve(node.service);
    site.gate.stop();
    const reply = await site.send(url, options);
    expect(failureIn(reply)).toEqual({
      status: 503,
      code: "SHUTTING_DOWN",
      outcome: "not_applied",
    });
    expect(reply.headers["retry-after"]).toBe("1");
    expect(node.store.revision).toBe(1);
  });

  test("is not ready, but still reports its status", async () => {
    site.gate.serve(node.service);
    site.gate.stop();
    const { status, text } = await ready();
    expect(status).toBe(503);
    expect(text).toContain("[-] not-stopping\n");
    expect((await site.send("/livez")).status).toBe(200);
    expect((await site.send("/v1/status")).status).toBe(200);
  });

  test("finishes in-flight requests", async () => {
    site.gate.serve(node.service);
    const put = vi.spyOn(node.service, "write");
    const write = site.send("/keys/k/", { method: "PUT", body: { value: "v" } });
    await eventually(() => expect(put).toHaveBeenCalled());
    site.gate.stop();
    await site.app.close();
    expect((await write).status).toBe(200);
  });
});

describe("a quarantined node", () => {
  const why = "its state is wrong: start it anew";

  test.each(dataRequests)(
    "fails $method $url with CORRUPT and the reason",
    async ({ url, ...about }) => {
      site.gate.serve(node.service);
      site.gate.quarantined = why;
      const reply = await site.send(url, about);
      expect(failureIn(reply)).toEqual({ status: 503, code: "CORRUPT", outcome: "not_applied" });
      expect(JSON.parse(reply.text)).toMatchObject({ error: why, retryable: true });
      expect(node.store.revision).toBe(1);
    },
  );

  test("is not ready, gives the reason, and still reports its status", async () => {
    site.gate.serve(node.service);
    site.gate.quarantined = why;
    const { status, text } = await ready();
    expect(status).toBe(503);
    expect(text).toContain(`[-] same-state: ${why}\n`);
    expect((await site.send("/livez")).status).toBe(200);
    expect(JSON.parse((await site.send("/v1/status")).text)).toMatchObject({
      ready: false,
      quarantined: true,
      removed: false,
    });
  });
});

test("a removed node reports its removal in its status", async () => {
  site.gate.serve(node.service);
  site.gate.removed = "it was removed";
  expect(JSON.parse((await site.send("/v1/status")).text)).toMatchObject({
    ready: false,
    quarantined: false,
    removed: true,
  });
});

test("an internal error is reported, but its message is hidden from the client", async () => {
  const bug = new Error("secret");
  site.gate.serve(node.service);
  vi.spyOn(node.service.reads, "get").mockRejectedValue(bug);
  const reply = await site.send("/keys/k/");
  expect(failureIn(reply)).toEqual({ status: 500, code: "INTERNAL", outcome: "unknown" });
  expect(reply.text).not.toContain("secret");
  expect(site.fatal).toHaveBeenCalledExactlyOnceWith(bug, "GET /keys/*");
  site.fatal.mockClear();
});
