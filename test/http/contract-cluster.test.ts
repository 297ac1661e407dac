/** The API's behavior on followers, and in a cluster without a leader. */
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { keyFromBytes } from "../../src/core/kv/mvcc/key.ts";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";
import { Lab, type LabNode } from "../service/lab.ts";
import { errorIn, Site } from "./site.ts";
import { eventually } from "../support/until.ts";

let lab: Lab;
let follower: LabNode;
let site: Site;

beforeAll(async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  await lab.leader();
  follower = await lab.follower();
  site = new Site(follower.id);
  site.gate.serve(follower.service);
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

const OWN = ["/livez", "/readyz", "/v1/status", "/version", "/openapi.json", "/docs"];

/** Reads a stream until the received text matches all patterns. */
async function streamed(path: string, patterns: readonly RegExp[]): Promise<string> {
  const stop = new AbortController();
  const reply = await fetch(`http://127.0.0.1:${await site.listen()}${path}`, {
    signal: stop.signal,
  });
  let text = "";
  for await (const chunk of reply.body ?? []) {
    text += Buffer.from(chunk as Uint8Array).toString();
    if (patterns.every((pattern) => pattern.test(text))) break;
  }
  stop.abort();
  return text;
}

describe("a follower", () => {
  test.each(OWN)("serves %s locally, without forwarding", async (url) => {
    lab.calls.length = 0;
    const reply = await site.send(url, { headers: { "quorate-forward": "never" } });
    expect(reply.status).toBe(200);
    expect(reply.headers["quorate-node"]).toBe(follower.id);
    expect(lab.calls).toEqual([]);
  });

  test("serves watches from its own state", async () => {
    await site.send("/keys/w/", { method: "PUT", body: { value: "1" } });
    const text = await streamed("/v1/watch?key=w&since=0", [/event: put/, /event: progress/]);
    expect(text).toMatch(/^retry: 1000\n\nid: \d+\nevent: put\ndata: \{"key":"w","value":"1"/);
  });

  test("emits an expire event with its own revision", async () => {
    const body = { value: "1", ttl: 0.2 };
    const written = await site.send("/keys/e/", { method: "PUT", body });
    const since = Number(written.headers["quorate-revision"]);
    const text = await streamed(`/v1/watch?key=e&since=${since}`, [/event: expire\ndata: .*\n\n/]);
    const [, id, data = ""] = /id: (\d+)\nevent: expire\ndata: (.*)\n/.exec(text) ?? [];
    expect(Number(id)).toBeGreaterThan(since);
    expect(JSON.parse(data)).toEqual({ key: "e", mod_revision: Number(id) });
    // The expiry is a log entry, so all nodes agree on its revision.
    await eventually(() => {
      for (const { store } of lab.nodes)
        expect(store.get(keyFromBytes(Buffer.from("e")))).toBeNull();
    });
    expect(new Set(lab.nodes.map(({ store }) => store.revision))).toEqual(new Set([Number(id)]));
  });

  test("completes a long poll when another node writes", async () => {
    const leader = await lab.leader();
    const there = new Site(leader.id);
    there.gate.serve(leader.service);
    const { revision } = JSON.parse((await site.send("/v1/status")).text) as { revision: number };
    const waiting = site.send(`/v1/kv/polled?since=${revision}&wait=20s`);
    await eventually(() => expect(follower.service.watches.count).toBe(1));
    await there.send("/keys/polled/", { method: "PUT", body: { value: "2" } });
    expect(JSON.parse((await waiting).text)).toMatchObject({ value: "2" });
    await there.close();
  });
});

describe("without a leader", () => {
  beforeAll(async () => {
    lab.cut(follower.id);
    await eventually(() => expect(follower.service.leadership.leader).toBeNull());
  });

  test("/readyz fails with 503 and names the check, while /livez succeeds", async () => {
    await eventually(() => expect(follower.service.leaderLoss.isCutOff).toBe(true));
    const ready = await site.send("/readyz?verbose");
    expect(ready.status).toBe(503);
    expect(ready.text).toContain("[-] leader\n");
    expect(ready.text).toContain("[+] started\n");
    expect((await site.send("/readyz")).status).toBe(503);
    expect((await site.send("/livez")).status).toBe(200);
  });

  test.each(OWN.filter((url) => url !== "/readyz"))("%s still succeeds", async (url) => {
    expect((await site.send(url)).status).toBe(200);
  });

  test("a request waits 5 s for a leader by default", async () => {
    const write = vi.spyOn(follower.service, "write");
    const began = performance.now();
    const replied = site.send("/keys/k/", { method: "PUT", body: { value: "lost" } });
    await eventually(() => expect(write).toHaveBeenCalled());
    expect(write.mock.calls[0]?.[1].deadline).toBeLessThanOrEqual(nodeClock.now() + 5_000);
    write.mockRestore();
    const reply = await replied;
    expect(performance.now() - began).toBeGreaterThan(4_900);
    expect(reply.status).toBe(503);
    expect(errorIn(reply)).toMatchObject({ code: "NO_LEADER", outcome: "not_applied" });
    expect(reply.headers["retry-after"]).toBe("1");
    expect(reply.headers).not.toHaveProperty("quorate-leader");
  });
});
