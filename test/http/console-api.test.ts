/** The parts of the HTTP API that the console depends on. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Lab } from "../service/lab.ts";
import { errorIn, Site } from "./site.ts";

const site = new Site("n1");
let lab: Lab;

const KEYS = ["a/1", "a/2", "a/dir/1", "a/dir/2", "a/z", "b", "\xff/1", "\xff/\xfe"];
const base64 = (key: string) => encodeURIComponent(btoa(key));
const list = async (query: string) => JSON.parse((await site.send(`/v1/kv?${query}`)).text);

beforeAll(async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  site.gate.serve((await lab.leader()).service);
  const success = KEYS.map((key) => ({
    put: { key: btoa(key), key_encoding: "base64", value: "" },
  }));
  await site.send("/v1/txn", { method: "POST", body: { success } });
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

describe("a list", () => {
  test("starts at `from`, and still groups keys below the prefix", async () => {
    expect(await list("prefix=a/&from=a/2&delimiter=/")).toMatchObject({
      items: [{ key: "a/2" }, { key: "a/z" }],
      prefixes: ["a/dir/"],
    });
  });

  test("takes a binary prefix in base64", async () => {
    const query = `key_encoding=base64&prefix=${base64("\xff/")}&from=${base64("\xff/2")}`;
    expect((await list(query)).items).toMatchObject([{ key: btoa("\xff/\xfe") }]);
    expect((await list("key_encoding=base64&prefix=&count_only")).count).toBe(KEYS.length);
  });

  test.each([
    ["from=a", "INVALID_PARAM"],
    ["prefix=b&from=a", "INVALID_PARAM"],
    ["prefix=a&from=a&since=1&wait=1s", "INVALID_PARAM"],
    ["prefix=a!&key_encoding=base64", "INVALID_KEY"],
  ])("refuses %s", async (query, code) => {
    expect(errorIn(await site.send(`/v1/kv?${query}`)).code).toBe(code);
  });
});

test("a binary prefix can be deleted", async () => {
  const url = `/v1/kv?key_encoding=base64&prefix=${base64("\xff")}`;
  expect(JSON.parse((await site.send(url, { method: "DELETE" })).text).deleted).toBe(2);
});

describe("the web console of another member", () => {
  const others = () => {
    const { id } = site.gate.open().raftStatus();
    return ["n1", "n2", "n3"].filter((name) => name !== id).map((n) => `http://${n}.test:4001`);
  };
  const write = (origin: string, host = "127.0.0.1:4001") => {
    const headers = { host, origin, "sec-fetch-site": "cross-site" };
    return site.send("/v1/kv/b", { method: "PUT", headers, body: { value: "v" } });
  };

  test("may send cross-origin requests to this node", async () => {
    for (const origin of others()) {
      const { status, headers } = await write(origin);
      expect([status, headers["access-control-allow-origin"]]).toEqual([200, origin]);
    }
  });

  test("is rejected unless its origin matches exactly and the Host header is allowed", async () => {
    const [origin] = others();
    const near = [origin.replace("http", "https"), `${origin}0`, "http://n4.test:4001", "null"];
    for (const each of near) expect(errorIn(await write(each)).code).toBe("ORIGIN_NOT_ALLOWED");
    expect(errorIn(await write(origin, "other.example")).code).toBe("HOST_NOT_ALLOWED");
  });

  // Behind a proxy, the node that has served the page is also a target for a failover.
  test("may send requests to all members, but not load scripts from them", async () => {
    const policy = (await site.send("/ui")).headers["content-security-policy"].split("; ");
    expect(policy.filter((rule) => rule.includes("http"))).toEqual([
      "connect-src 'self' http://n1.test:4001 http://n2.test:4001 http://n3.test:4001",
    ]);
  });
});

test("the OpenAPI document has the security schemes for the Authorize button", async () => {
  const { components, security, paths } = JSON.parse((await site.send("/openapi.json")).text);
  expect(components.securitySchemes).toMatchObject({
    password: { type: "http", scheme: "basic" },
    token: { type: "http", scheme: "bearer" },
  });
  expect(security).toEqual([{}, { password: [] }, { token: [] }]);
  expect(paths["/livez"].get.security).toEqual([]);
});

test("`create_only` creates a user with its roles, or changes nothing", async () => {
  const create = async (path: string, body: object) =>
    JSON.parse((await site.send(`/v1/${path}?create_only`, { method: "PUT", body })).text);
  const permissions = [{ right: "read", prefix: "a/" }];
  expect((await create("users/ann", { roles: ["app"] })).code).toBe("ROLE_NOT_FOUND");
  expect(await create("roles/app", { permissions })).toMatchObject({ permissions });
  expect(await create("users/ann", { roles: ["app"] })).toMatchObject({ roles: ["app"] });
  expect((await create("users/ann", { roles: [] })).code).toBe("USER_EXISTS");
  expect((await create("roles/app", {})).code).toBe("ROLE_EXISTS");
  // The built-in role has full access, whatever permissions are stored for it.
  expect((await create("roles/root", { permissions })).code).toBe("ROLE_EXISTS");
  expect(JSON.parse((await site.send("/v1/users/ann")).text).roles).toEqual(["app"]);
  expect(JSON.parse((await site.send("/v1/roles/app")).text)).toMatchObject({ permissions });
});
