/** An error invites a retry only if the same request may succeed later, or on another node. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Lab } from "../service/lab.ts";
import { eventually } from "../support/until.ts";
import { errorIn, type Reply, Site } from "./site.ts";

let site: Site;
let lab: Lab;

beforeAll(async () => {
  // The lab logs no wall clock, so revisions have no times.
  ({ site, lab } = await Site.singleNode());
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

/** All that a response says about retrying. */
function adviceIn(reply: Reply) {
  const { code, retryable } = errorIn(reply);
  return { status: reply.status, code, retryable, retryAfter: reply.headers["retry-after"] };
}

describe("locks", () => {
  const FINAL = { status: 409, code: "LOCK_HELD", retryable: false };

  function acquire(name: string, owner: string, ttl = 60): Promise<Reply> {
    return site.send(`/v1/locks/${name}`, { method: "POST", body: { owner, ttl } });
  }

  function renew(name: string, token: number): Promise<Reply> {
    return site.send(`/v1/locks/${name}`, { method: "PUT", body: { token, ttl: 60 } });
  }

  test("the renewal of an expired lock is not retryable, with or without a successor", async () => {
    const { key, token } = JSON.parse((await acquire("expired", "a", 0.2)).text);
    await eventually(async () => expect((await site.send(`/v1/kv/${key}`)).status).toBe(404));
    expect(adviceIn(await renew("expired", token))).toEqual(FINAL);
    expect((await acquire("expired", "b")).status).toBe(200);
    expect(adviceIn(await renew("expired", token))).toEqual(FINAL);
  });

  test("the renewal of a released lock is not retryable, even for the same owner", async () => {
    const { token } = JSON.parse((await acquire("released", "a")).text);
    await site.send(`/v1/locks/released?token=${token}`, { method: "DELETE" });
    expect((await acquire("released", "a")).status).toBe(200);
    expect(adviceIn(await renew("released", token))).toEqual(FINAL);
  });

  test("acquiring a held lock is retryable", async () => {
    await acquire("held", "a");
    expect(adviceIn(await acquire("held", "b"))).toEqual({ ...FINAL, retryable: true });
  });
});

describe("a read at a time, while revisions have no times", () => {
  const PATH = "/v1/kv/k?at=2020-01-01T00:00:00Z";
  const NOT_READY = { status: 503, code: "NOT_READY" };

  test("is not retryable, because the times will begin after it", async () => {
    expect(adviceIn(await site.send(PATH))).toEqual({ ...NOT_READY, retryable: false });
  });

  test("is retryable if it is stale, because another node may have the times", async () => {
    const reply = await site.send(`${PATH}&consistency=stale`);
    expect(adviceIn(reply)).toEqual({ ...NOT_READY, retryable: true, retryAfter: "1" });
  });
});
