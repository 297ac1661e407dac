/** Lookups of host names that are slow, fail or change. */
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { promisify } from "node:util";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";
import { NameResolver } from "../../src/server/process/name-resolver.ts";

afterEach(() => void vi.useRealTimers());

function start() {
  vi.useFakeTimers();
  const [lines, queries] = [[], []];
  const log = { info: (line) => lines.push(line), warn: (line) => lines.push(line) };
  const query = () => queries[queries.push(Promise.withResolvers()) - 1].promise;
  const { lookup } = new NameResolver({ log, clock: nodeClock, query });
  const resolve = (host = "a.test") => promisify(lookup)(host, {});
  const respond = async (address) => {
    if (address.startsWith("E")) queries.at(-1).reject({ code: address });
    else queries.at(-1).resolve([{ address, family: 4 }]);
    await vi.advanceTimersByTimeAsync(0);
  };
  const resolveTo = async (address, host?) =>
    (await Promise.all([resolve(host), respond(address)]))[0];
  return { lines, queries, resolve, respond, resolveTo };
}

test("retries share one lookup, which delays no other name", async () => {
  const { queries, resolve, resolveTo } = start();
  const retries = Array.from({ length: 50 }, () => resolve());
  expect(await resolveTo("192.0.2.2", "b.test")).toBe("192.0.2.2");
  expect(queries).toHaveLength(2);
  queries[0].resolve([{ address: "192.0.2.1", family: 4 }]);
  expect(new Set(await Promise.all(retries))).toEqual(new Set(["192.0.2.1"]));
});

test("a changed address is used at once if the lookup is fast", async () => {
  const { lines, resolveTo } = start();
  await resolveTo("192.0.2.1");
  expect(await resolveTo("192.0.2.2")).toBe("192.0.2.2");
  await vi.advanceTimersByTimeAsync(5_000);
  expect(lines).toEqual([]);
});

test("slow lookups return the last good address, and still follow a change", async () => {
  const { lines, resolve, respond, resolveTo } = start();
  await resolveTo("192.0.2.1");
  for (const expected of ["192.0.2.1", "192.0.2.2"]) {
    const first = resolve();
    await vi.advanceTimersByTimeAsync(5_000);
    expect([await first, await resolve()]).toEqual([expected, expected]);
    await respond("192.0.2.2");
  }
  await resolveTo("192.0.2.2");
  expect(lines).toEqual([
    "the DNS lookup of a.test takes more than 1000 ms: using its last known address, 192.0.2.1",
    "the DNS lookup of a.test works now: 192.0.2.2",
  ]);
});

test.each(["EAI_AGAIN", "ENOTFOUND"])("%s fails only a name that never resolved", async (code) => {
  const { lines, resolveTo } = start();
  await expect(resolveTo(code)).rejects.toEqual({ code });
  await resolveTo("192.0.2.1");
  expect([await resolveTo(code), await resolveTo(code)]).toEqual(["192.0.2.1", "192.0.2.1"]);
  expect(lines).toEqual([
    `the DNS lookup of a.test failed with ${code}: no address is known yet`,
    "the DNS lookup of a.test works now: 192.0.2.1",
    `the DNS lookup of a.test failed with ${code}: using its last known address, 192.0.2.1`,
  ]);
});

test("the least recently used names are forgotten", async () => {
  const { resolveTo } = start();
  for (let at = 0; at < 300; at++) await resolveTo("192.0.2.1", `n${at}.test`);
  expect(await resolveTo("EAI_AGAIN", "n299.test")).toBe("192.0.2.1");
  await expect(resolveTo("EAI_AGAIN", "n0.test")).rejects.toEqual({ code: "EAI_AGAIN" });
});

test("a socket connects through the system's resolver", async () => {
  const server = createServer((socket) => socket.end()).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const { lookup } = new NameResolver({ log: console, clock: nodeClock });
  const socket = connect({ host: "localhost", port: server.address().port, lookup }).resume();
  await once(socket, "connect");
  expect(socket.remoteAddress).toBe("127.0.0.1");
});
