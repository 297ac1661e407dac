/** The counters behind `quorate top --by`. */
import { expect, test } from "vitest";
import { Traffic } from "../../../src/service/statistics/traffic.ts";
import { TRAFFIC_ROWS_MAX } from "../../../src/net/peer/wire/call-schemas.ts";
import { put } from "../../core/kv/fixtures.ts";

const ANN = { client: "10.0.0.1", author: { user: "ann", authRevision: 1 } };

function start() {
  const clock = { time: 0, now: () => clock.time };
  const traffic = new Traffic(clock);
  const rows = (by) => Object.fromEntries(traffic.rows(by).map(({ name, ...row }) => [name, row]));
  return { clock, traffic, rows };
}

test("requests are counted by client and by two-level key prefix", () => {
  const { traffic, rows } = start();
  traffic.onWrite(ANN, put("/registry/pods/ns/a", "value"));
  const failure = [put("app/x", "12")];
  traffic.onWrite(ANN, { type: "txn", compares: [], success: [], failure });
  traffic.onRead({ client: "::1", author: null }, "/registry/pods/", 70);
  traffic.onWrite(ANN, { type: "renew", ids: [1] });
  traffic.onRead({ client: "", author: "node" }, "own/", 1);
  expect(rows("prefix")).toEqual({
    "/registry/pods/": { reads: 1, writes: 1, readBytes: 70, writtenBytes: 24 },
    "app/": { reads: 0, writes: 1, readBytes: 0, writtenBytes: 7 },
  });
  expect(rows("client")).toEqual({
    "10.0.0.1 ann": { reads: 0, writes: 3, readBytes: 0, writtenBytes: 31 },
    "::1": { reads: 1, writes: 0, readBytes: 70, writtenBytes: 0 },
  });
});

test("requests older than a minute are dropped", () => {
  const { clock, traffic, rows } = start();
  for (; clock.time < 100_000; clock.time += 1_000) traffic.onRead(ANN, "a/", 0);
  clock.time -= 1;
  expect(rows("prefix")["a/"].reads).toBe(60);
  clock.time += 60_000;
  expect(rows("prefix")).toEqual({});
});

test("the traffic table stays bounded, but keeps the totals and the busiest rows", () => {
  const { clock, traffic, rows } = start();
  traffic.onRead(ANN, "large/list/", 1e9);
  for (let n = 0; n < 20_000; n++, clock.time += 2) {
    const key = [`users/${n}/name`, `${n}${"x".repeat(1_000)}/`][n % 2];
    traffic.onRead({ client: `address-${n}`, author: null }, key, 1);
    if (n % 20 === 0) traffic.onRead(ANN, "hot/key/a", 1);
  }
  for (const by of ["prefix", "client"]) {
    const all = traffic.rows(by);
    expect(all.length).toBeLessThanOrEqual(TRAFFIC_ROWS_MAX);
    expect(Math.max(...all.map(({ name }) => name.length))).toBeLessThanOrEqual(256);
    expect(all.reduce((sum, { reads }) => sum + reads, 0)).toBe(21_001);
  }
  const { "hot/key/": hot, "large/list/": large, "users/": users } = rows("prefix");
  expect([hot.reads, large.readBytes, rows("client")["10.0.0.1 ann"].reads]).toEqual([
    1_000, 1e9, 1_001,
  ]);
  expect(users.reads).toBeGreaterThan(9_000);
});
