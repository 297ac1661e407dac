/** RFC 9110, section 11: every 401 says how to authenticate. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type EtcdSite, startEtcdFollower } from "../../etcd/api/etcd-site.ts";
import { eventually } from "../../support/until.ts";
import { described } from "../openapi-check.ts";
import { CLOSE, exchange, message, overHttp1, overHttp2 } from "./wire.ts";

const BEARER = 'Bearer realm="quorate"';
const BOTH = `Basic realm="quorate", charset="UTF-8", ${BEARER}`;
const READ = { line: "GET /keys/k/" };

let at: EtcdSite;

beforeAll(async () => {
  at = await startEtcdFollower();
  const root = { password: "secret", roles: ["root"] };
  await at.site.send("/v1/users/root", { method: "PUT", body: root });
  await at.site.send("/v1/auth", { method: "PUT", body: { enabled: true } });
  await eventually(() => expect(at.service.authenticator.isEnabled).toBe(true));
});
afterAll(() => at.close());

describe.each([
  ["HTTP/1.1", overHttp1],
  ["HTTP/2", overHttp2],
])("§11.5, §11.6.1, §15.5.2 over %s", (_name, over) => {
  async function challengeOf(line: string, fields: string[] = [], body = "") {
    const { status, headers } = await over(at, { line, fields, body });
    expect(status, line).toBe(401);
    return headers["www-authenticate"];
  }

  test("every route that needs a user has a challenge", async () => {
    for (const { method, operation } of described) {
      if (!operation.errors.includes("AUTH_REQUIRED")) continue;
      expect(await challengeOf(`${method.toUpperCase()} ${operation.example.url}`)).toBe(BOTH);
    }
  });

  test.each([`Basic ${btoa("root:wrong")}`, "Bearer wrong"])("%s gets one", async (given) => {
    expect(await challengeOf(READ.line, [`authorization: ${given}`])).toBe(BOTH);
  });

  test.each([
    "sec-fetch-site: same-origin",
    "referer: http://x/ui",
    "upgrade-insecure-requests: 1",
  ])("a browser with %s is not asked for a password", async (field) =>
    expect(await challengeOf(READ.line, [field])).toBe(BEARER),
  );

  test.each([
    ["Mozilla/5.0 (X11) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0", BEARER],
    ["Mozilla/5.0 (X11; rv:140.0) Gecko/20100101 Firefox/140.0", BEARER],
    ["Mozilla/5.0 (Windows NT 10.0; en-US) PowerShell/7.5.0", BOTH],
  ])("without a referrer, %s gets %s", async (agent, challenge) => {
    const field = `user-agent: ${agent}`;
    expect(await challengeOf(READ.line, [field, "accept-language: en"])).toBe(challenge);
    expect(await challengeOf(READ.line, [field]), "a script that uses this name").toBe(BOTH);
  });

  test.each(["kv/range", "maintenance/snapshot"])("/v3/%s asks for a token", async (path) => {
    const fields = ["authorization: wrong"];
    expect(await challengeOf(`POST /v3/${path}`, fields, '{"key":"aw=="}')).toBe(BEARER);
  });
});

test("§3.3, §11.1: credentials hold for one request, with a scheme in any case", async () => {
  const first = message(READ, `authorization: bASIC ${btoa("root:secret")}`);
  const responses = await exchange(at, first + message(READ, CLOSE));
  expect(responses).toMatchObject([{ status: 200 }, { status: 401 }]);
});
