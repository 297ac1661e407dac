/** Request options for consistency, timeouts and forwarding. */
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { Lab, type LabNode, within } from "../service/lab.ts";
import { errorIn, failureIn, type RequestOptions, type Reply, Site } from "./site.ts";
import { eventually } from "../support/until.ts";

let lab: Lab;
let leader: LabNode;
let follower: LabNode;
/** The follower's HTTP server. */
let site: Site;
let startedAt: number;

beforeEach(async () => {
  startedAt = performance.now();
  lab = await Lab.start(["n1", "n2", "n3"]);
  leader = await lab.leader();
  follower = await lab.follower();
  site = new Site(follower.id);
  site.gate.serve(follower.service);
});

afterEach(async () => {
  await site.close();
  await lab.close();
});

/** The last leader contact cannot be older than the cluster itself. */
const age = () => performance.now() - startedAt;

/**
 * Runs `requests`, and expects them to finish before an earlier request that has the default
 * timeout.
 */
async function beforeDefaultTimeout(requests: () => Promise<void>): Promise<void> {
  const withDefault = site.send("/keys/k/");
  const first = await Promise.race([
    withDefault.then(() => "default"),
    requests().then(() => "own"),
  ]);
  expect(first).toBe("own");
  lab.heal();
  await withDefault;
}

function put(value: string, url = "/keys/k/", more: RequestOptions = {}): Promise<Reply> {
  return site.send(url, { method: "PUT", body: { value }, ...more });
}

async function cutOff(node = follower): Promise<void> {
  lab.cut(node.id);
  await eventually(() => expect(node.service.leadership.leader).toBeNull());
}

describe("any node", () => {
  test("serves writes and linearizable reads, and names the leader", async () => {
    const written = await put("v");
    expect(written.status).toBe(200);
    expect(written.headers).toMatchObject({
      "quorate-node": follower.id,
      "quorate-leader": `http://${leader.id}.test:4001`,
    });
    const read = await site.send("/keys/k/");
    expect(read.text).toBe('{"value":"v"}');
    expect(read.headers["quorate-consistency"]).toBe("linearizable");
    expect(Number(read.headers["quorate-term"])).toBeGreaterThan(0);
  });

  test("reads its own writes, even with stale reads", async () => {
    for (let round = 0; round < 20; round++) {
      await put(String(round));
      const read = await site.send("/keys/k/?consistency=stale");
      expect(read.text).toBe(`{"value":"${round}"}`);
    }
  });
});

describe("consistency=stale", () => {
  test("works without a leader, and reports the time since leader contact", async () => {
    await put("v");
    const near = await site.send("/keys/k/?consistency=stale");
    expect(near.headers["quorate-consistency"]).toBe("stale");
    expect(Number(near.headers["quorate-last-contact-ms"])).toBeLessThan(age());
    await cutOff();
    const read = await site.send("/v1/kv/k?consistency=stale");
    expect(JSON.parse(read.text)).toMatchObject({ value: "v" });
    expect(Number(read.headers["quorate-last-contact-ms"])).toBeGreaterThan(50);
    expect(read.headers).not.toHaveProperty("quorate-leader");
  });

  test("max_stale limits the staleness", async () => {
    expect((await site.send("/keys/k/?consistency=stale&max_stale=5s")).status).toBe(200);
    await cutOff();
    const reply = await site.send("/keys/k/?consistency=stale&max_stale=50ms");
    expect(failureIn(reply)).toEqual({ status: 503, code: "TOO_STALE", outcome: "not_applied" });
    expect(reply.headers["retry-after"]).toBe("1");
  });

  test("a deposed leader reports staleness like a follower", async () => {
    await put("v");
    const there = new Site(leader.id);
    there.gate.serve(leader.service);
    await cutOff(leader);
    const read = await there.send("/keys/k/?consistency=stale&max_stale=60s");
    expect(read).toMatchObject({ status: 200, text: '{"value":"v"}' });
    // The leader stepped down after an election timeout without contact.
    expect(Number(read.headers["quorate-last-contact-ms"])).toBeGreaterThan(50);
    expect(Number(read.headers["quorate-last-contact-ms"])).toBeLessThan(age());
    const late = await there.send("/keys/k/?consistency=stale&max_stale=50ms");
    expect(failureIn(late)).toMatchObject({ status: 503, code: "TOO_STALE" });
    await there.close();
  });

  test.each([
    ["/keys/none/?strict&", 404],
    ["/v1/kv/none?", 404],
    ["/v1/kv?prefix=none&since=0&wait=1ms&", 304],
  ])("%s reports staleness in its %i response too", async (url, status) => {
    const reply = await site.send(`${url}consistency=stale`);
    expect(reply.status).toBe(status);
    expect(reply.headers["quorate-consistency"]).toBe("stale");
    expect(Number(reply.headers["quorate-last-contact-ms"])).toBeLessThan(age());
    const fresh = await site.send(url);
    expect(fresh.status).toBe(status);
    expect(fresh.headers).not.toHaveProperty("quorate-last-contact-ms");
  });

  test("is required for max_stale", async () => {
    const reply = await site.send("/keys/k/?max_stale=5s");
    expect(failureIn(reply)).toMatchObject({ status: 400, code: "INVALID_PARAM" });
  });
});

describe("min_revision", () => {
  test("waits until the node has reached the revision", async () => {
    const { revision } = await leader.service.write(
      {
        type: "put",
        key: "k" as never,
        value: new TextEncoder().encode("v"),
        conditions: [],
        returnPrevious: false,
      },
      within(5_000),
    );
    const url = `/keys/k/?consistency=stale&min_revision=${revision}`;
    expect((await site.send(url)).text).toBe('{"value":"v"}');
  });

  test("fails with 400 and the current revision if it is far ahead", async () => {
    for (const consistency of ["stale", "linearizable"]) {
      const reply = await site.send(`/keys/k/?consistency=${consistency}&min_revision=999999`);
      expect(reply.status).toBe(400);
      expect(errorIn(reply)).toMatchObject({
        code: "REVISION_IN_FUTURE",
        outcome: "not_applied",
        details: { current: 1 },
      });
    }
  });

  test("fails with 504 and the current revision if the node cannot reach it", async () => {
    await cutOff();
    const query = "consistency=stale&min_revision=99&timeout=100ms";
    const reply = await site.send(`/keys/k/?${query}`);
    expect(reply.status).toBe(504);
    expect(errorIn(reply)).toMatchObject({
      code: "REVISION_NOT_REACHED",
      outcome: "not_applied",
      details: { current: 1 },
    });
    lab.heal();
    await lab.leader();
  });
});

describe("without a leader", () => {
  test.each(["timeout=100ms", "timeout=0.1s"])("%s limits the wait", async (query) => {
    await cutOff();
    const ask = async (method: "GET" | "PUT" | "DELETE") => {
      const began = performance.now();
      const body = method === "PUT" ? { body: { value: "lost" } } : {};
      const reply = await site.send(`/keys/k/?${query}`, { method, ...body });
      expect(failureIn(reply)).toEqual({ status: 503, code: "NO_LEADER", outcome: "not_applied" });
      expect(reply.headers["retry-after"]).toBe("1");
      expect(errorIn(reply)).toMatchObject({ leader: null, retryable: true });
      expect(performance.now() - began).toBeGreaterThan(95);
    };
    await beforeDefaultTimeout(async () => {
      await Promise.all([ask("GET"), ask("PUT"), ask("DELETE")]);
    });
    await lab.leader();
    expect((await site.send("/keys/k/")).text).toBe('{"value":""}');
  });

  test("a request fails with NO_LEADER after Quorate-Timeout-Ms", async () => {
    await cutOff();
    const reply = await site.send("/keys/k/", { headers: { "quorate-timeout-ms": "100" } });
    expect(failureIn(reply)).toMatchObject({ status: 503, code: "NO_LEADER" });
  });

  test("a forwarded write that may have been applied has outcome unknown", async () => {
    lab.onForwarded = () => {
      lab.cut(leader.id);
      return Promise.resolve();
    };
    const reply = await put("v");
    expect(failureIn(reply)).toEqual({ status: 504, code: "FORWARD_FAILED", outcome: "unknown" });
    expect(errorIn(reply).retryable).toBe(false);
    expect(reply.headers).not.toHaveProperty("retry-after");
  });
});

describe("Quorate-Forward: never", () => {
  const headers = { "quorate-forward": "never" };

  test.each(["/keys/a%2Fb/?timeout=1s", "/v1/kv/k"])(
    "a follower redirects %s to the leader",
    async (url) => {
      await eventually(() => {
        for (const { ok } of follower.service.checks()) expect(ok).toBe(true);
      });
      lab.calls.length = 0;
      for (const method of ["GET", "PUT", "DELETE"] as const) {
        const body = method === "PUT" ? { body: { value: "v" } } : {};
        const reply = await site.send(url, { method, headers, ...body });
        expect(reply.status).toBe(307);
        expect(reply.headers["location"]).toBe(`http://${leader.id}.test:4001${url}`);
        expect(errorIn(reply)).toMatchObject({ code: "NOT_LEADER", outcome: "not_applied" });
      }
      expect(lab.calls).toEqual([]);
    },
  );

  test("a stale read needs no leader", async () => {
    const reply = await site.send("/keys/k/?consistency=stale", { headers });
    expect(reply.status).toBe(200);
  });

  test("the leader serves the request", async () => {
    const there = new Site(leader.id);
    there.gate.serve(leader.service);
    const reply = await there.send("/keys/k/", { method: "PUT", body: { value: "v" }, headers });
    expect(reply.status).toBe(200);
    await there.close();
  });

  const needLeader = [
    { method: "PUT", url: "/keys/k/?", body: { value: "v" } },
    { method: "DELETE", url: "/v1/kv?prefix=k&" },
    { method: "GET", url: "/v1/kv/k?" },
    { method: "GET", url: "/v1/kv?prefix=k&" },
    { method: "POST", url: "/v1/locks/k?", body: { ttl: 30 } },
    { method: "DELETE", url: "/v1/leases/7?" },
  ] as const;
  const sendAll = (at: Site, timeout: string) =>
    needLeader.map(({ url, ...options }) =>
      at.send(`${url}timeout=${timeout}`, { ...options, headers }),
    );

  test("without a leader, a request waits until its timeout", async () => {
    await cutOff();
    await beforeDefaultTimeout(async () => {
      const began = performance.now();
      for (const reply of await Promise.all(sendAll(site, "200ms"))) {
        expect(failureIn(reply)).toEqual({
          status: 503,
          code: "NO_LEADER",
          outcome: "not_applied",
        });
      }
      expect(performance.now() - began).toBeGreaterThan(195);
    });
  });

  test("a waiting request is redirected once there is a leader again", async () => {
    await cutOff();
    let answered = 0;
    const waiting = sendAll(site, "30s").map((asked) => asked.finally(() => (answered += 1)));
    expect(failureIn(await put("v", "/keys/o/?timeout=50ms")).code).toBe("NO_LEADER");
    expect(answered).toBe(0);
    lab.heal();
    for (const reply of await Promise.all(waiting)) {
      expect(reply.status).toBe(307);
      expect(reply.headers["location"]).toMatch(/^http:\/\/n[123]\.test:4001\/.*timeout=30s$/);
    }
  });

  test("a waiting request is served if its node becomes the leader", async () => {
    const sites = lab.nodes.map(({ id, service }) => {
      const there = new Site(id);
      there.gate.serve(service);
      return there;
    });
    for (const { id } of lab.nodes) lab.cut(id);
    await eventually(() => {
      for (const { service } of lab.nodes) expect(service.leadership.leader).toBeNull();
    });
    const options = { method: "PUT", body: { value: "v" }, headers } as const;
    const waiting = sites.map((there) => there.send("/keys/k/?timeout=30s", options));
    lab.heal();
    const statuses = (await Promise.all(waiting)).map(({ status }) => status);
    expect(statuses.sort((a, b) => a - b)).toEqual([200, 307, 307]);
    for (const there of sites) await there.close();
  });
});
