/** The commands still write when another client has filled the cache of idempotency results. */
import { randomUUID } from "node:crypto";
import { expect, onTestFinished, test } from "vitest";
import { LONG_TIMEOUTS } from "../support/stable-leader.ts";
import { until } from "../support/until.ts";
import { CliFixture } from "./fixture.ts";

test("a full cache refuses a request with a key, but not the commands", async () => {
  const settings = { ...LONG_TIMEOUTS, "quota-bytes": "400kB" };
  const cli = await CliFixture.start({ size: 1, settings });
  onTestFinished(() => cli.end());
  const success = Array.from({ length: 128 }, (_, at) => ({ increment: { key: `app/${at}` } }));
  const increment = async (more: object) => {
    const headers = { "content-type": "application/json", "idempotency-key": randomUUID() };
    const request = { method: "POST", headers, body: JSON.stringify(more) };
    return await (await fetch(`${cli.endpoints}/v1/txn`, request)).json();
  };
  const refusal = await until(
    "the cache is full",
    async () => {
      const result = await increment({ success });
      return "code" in result && result;
    },
    { intervalMs: 0 },
  );
  expect(refusal).toMatchObject({
    code: "OVERLOADED",
    outcome: "not_applied",
    details: { idempotency_cache_full: true },
  });
  expect(await cli.call(["put", "flag", "on"])).toMatchObject({ code: 0 });
  expect(await cli.call(["get", "flag", "-o", "raw"])).toMatchObject({ stdout: "on" });
  expect(await cli.call(["del", "--prefix", "app/"])).toMatchObject({ code: 0 });
});
