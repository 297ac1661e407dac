/** RFC 9112, section 9: requests on one connection take effect in their order. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { PIPELINE_LIMITS } from "../../../src/http/limits.ts";
import { type EtcdSite, startEtcdFollower, startEtcdSite } from "../../etcd/api/etcd-site.ts";
import { eventually } from "../../support/until.ts";
import { connectionsOf } from "../site.ts";
import { CLOSE, exchange, message, overHttp1, parseResponses, type Request } from "./wire.ts";

const put = (key: string, body: string) => ({ line: `PUT /v1/kv/${key}`, body });
const get = (key: string) => ({ line: `GET /keys/${key}/` });
const pipeline = (...requests: Request[]) => requests.map((each) => message(each)).join("");
const LAST = message({ line: "GET /livez" }, CLOSE);

describe.each([
  ["the leader", startEtcdSite],
  ["a follower", startEtcdFollower],
])("at %s", (_name, start) => {
  let at: EtcdSite;
  beforeAll(async () => void (at = await start()));
  afterAll(() => at.close());

  const stored = async (key: string) => JSON.parse((await overHttp1(at, get(key))).body).value;
  const poll = (key: string) => ({ line: `GET /keys/${key}/?since=1&wait=60s` });
  const watching = (count: number) =>
    eventually(() => expect(at.service.watches.count).toBe(count));

  test("§9.3.2: a read sees the last of any two writes before it, and no later one", async () => {
    const large = "x".repeat(100_000);
    const gateway = JSON.stringify({ key: btoa("k"), value: btoa("gateway") });
    const writes: [Request, string][] = [
      [put("k", "small"), "small"],
      [put("k", large), large],
      [{ line: "DELETE /keys/k/" }, ""],
      [{ line: "POST /v3/kv/put", body: gateway }, "gateway"],
    ];
    const pairs = writes.flatMap(([first]) =>
      writes.map(([last, value]) => ({ first, last, value })),
    );
    const requests = pairs.flatMap(({ first, last }) => [first, last, get("k")]);
    const responses = await exchange(at, pipeline(...requests) + LAST);
    const seen = responses.filter((_, index) => index % 3 === 2);
    expect(seen.map(({ body }) => JSON.parse(body).value.length)).toEqual(
      pairs.map(({ value }) => value.length),
    );
  });

  test("§9.3.2: reads between writes run in parallel, and the next write waits", async () => {
    const connection = await at.site.connect();
    connection.send(pipeline(put("w", "1"), poll("a"), poll("b"), put("w", "2")) + LAST);
    await watching(2);
    await overHttp1(at, put("a", "v"));
    await watching(1);
    expect(await stored("w")).toBe("1");
    await overHttp1(at, put("b", "v"));
    expect(parseResponses(await connection.untilClosed())).toHaveLength(5);
    expect(await stored("w")).toBe("2");
  });

  test("§9.3: the body of a refused request is skipped, and not run as a request", async () => {
    const body = message(put("inner", "v")).repeat(2_000);
    const text = pipeline(put("outer", "1"), { line: "PUT /nowhere", body }, put("outer", "2"));
    const responses = await exchange(at, text + LAST);
    expect(responses.map(({ status }) => status)).toEqual([201, 404, 200, 200]);
    expect(await stored("inner")).toBe("");
  });

  test.each([[[1, 1]], [[30_000, 1]], [[1, 30_000]], [[10_000, 10_000, 10_000]]])(
    "§9.5: a lock waiter that leaves is noticed, and its writes of %j bytes never run",
    async (sizes) => {
      const lock = (owner: string) => {
        return { line: "POST /v1/locks/l", body: JSON.stringify({ owner, ttl: 600, wait: 60 }) };
      };
      const isQueued = async () => (await at.site.send("/v1/kv/locks/l/second")).status === 200;
      await overHttp1(at, lock("first"));
      const connection = await at.site.connect();
      const writes = sizes.map((size) => put("left", "x".repeat(size)));
      connection.send(pipeline(lock("second"), ...writes, get("left")));
      await eventually(async () => expect(await isQueued()).toBe(true));
      connection.destroy();
      await eventually(async () => expect(await isQueued()).toBe(false));
      expect(await stored("left")).toBe("");
    },
  );

  test("§9.6: a request with Connection: close gets its response, and is the last", async () => {
    const responses = await exchange(at, message(put("c", "1"), CLOSE) + message(put("c", "2")));
    expect(responses).toMatchObject([{ status: 201, headers: { connection: "close" } }]);
    expect(await stored("c")).toBe("1");
  });

  test("§9.6: no write runs after a response with Connection: close", async () => {
    // A stopping node does this.
    at.site.app.server.prependOnceListener("request", (_request, response) => {
      response.shouldKeepAlive = false;
    });
    expect(await exchange(at, pipeline(get("d"), put("d", "1")))).toHaveLength(1);
    await overHttp1(at, put("later", "v"));
    expect(await stored("d")).toBe("");
  });

  test("§9.6, deviation: a client that half-closes has left", async () => {
    const connection = await at.site.connect();
    connection.send(message(poll("never"), CLOSE) + LAST);
    await watching(1);
    connection.end();
    expect(await connection.untilClosed()).toBe("");
    await watching(0);
  });

  test("short pipelines of writes do not use up the node's limit on waiting requests", async () => {
    const { inFlightMax, waitingMax } = PIPELINE_LIMITS;
    const count = Math.ceil(waitingMax / (inFlightMax - 2));
    const text = message(poll("never")) + message(put("many", "v")).repeat(inFlightMax);
    const connections = await Promise.all(Array.from({ length: count }, () => at.site.connect()));
    for (const connection of connections) connection.send(text);
    await watching(count);
    expect(await connectionsOf(at.site.listener)).toBe(count);
    for (const connection of connections) connection.destroy();
    await watching(0);
  });
});
