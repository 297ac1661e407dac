/** `/openapi.json`, `/docs` and `/ui` are valid, complete and self-contained. */
import { execFile, spawnSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { promisify } from "node:util";
import { gunzipSync } from "node:zlib";
import { Validator } from "@seriousme/openapi-schema-validator";
import Fastify from "fastify";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { openApiDocument, OPERATIONS } from "../../dev/openapi/document.ts";
import { PARAMETERS } from "../../dev/openapi/parameters.ts";
import packageJson from "../../package.json" with { type: "json" };
import { PACKAGE_FILES, UI_FOLDER } from "../../src/http/asset-files.ts";
import { STATUS_CODES } from "../../src/http/errors.ts";
import { Responder } from "../../src/http/responses.ts";
import { addRoutes } from "../../src/http/server.ts";
import { Gate } from "../../src/service/gate.ts";
import type { Lab } from "../service/lab.ts";
import { described } from "./openapi-check.ts";
import { errorIn, Site } from "./site.ts";

const run = promisify(execFile);
interface Parameter {
  readonly name: string;
  readonly schema?: { readonly default?: string | number | boolean };
}

let site: Site;
let lab: Lab;

beforeAll(async () => {
  ({ site, lab } = await Site.singleNode());
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

describe("the OpenAPI document", () => {
  const document = openApiDocument(packageJson.version);

  test("is valid OpenAPI 3.1", async () => {
    const reply = await site.send("/openapi.json");
    const validator = new Validator();
    const result = await validator.validate(JSON.parse(reply.text) as Record<string, unknown>);
    expect(result).toEqual({ valid: true });
    expect(validator.version).toBe("3.1");
  });

  test("is compressed if the client accepts gzip", async () => {
    const plain = await site.send("/openapi.json", { headers: { "accept-encoding": "gzip;q=0" } });
    const small = await site.send("/openapi.json", { headers: { "accept-encoding": "br, gzip" } });
    expect(small.headers["content-encoding"]).toBe("gzip");
    expect(gunzipSync(small.bytes).toString()).toBe(plain.text);
    expect(small.bytes.length).toBeLessThan(plain.bytes.length / 10);
  });

  test("fails validation if a required field is removed", async () => {
    const { info: _, ...without } = JSON.parse(JSON.stringify(document)) as Record<string, unknown>;
    expect((await new Validator().validate(without)).valid).toBe(false);
  });

  test("matches the one that the server serves", async () => {
    const { status, text } = await site.send("/openapi.json");
    expect(status).toBe(200);
    const isCurrent = text.trim() === JSON.stringify(document);
    expect(isCurrent, "docs/openapi.json is out of date: run npm run docs").toBe(true);
  });

  test("is served locally, even during startup and shutdown", async () => {
    const empty = new Site("n1");
    const headers = { "quorate-forward": "never" };
    expect((await empty.send("/openapi.json", { headers })).status).toBe(200);
    empty.gate.stop();
    expect((await empty.send("/openapi.json")).status).toBe(200);
    await empty.close();
  });

  test("has every route that the server has, and no other", async () => {
    const served = await servedRoutes();
    // Fastify serves `/v1/kv/{key}/increment` through the same wildcard route as `/v1/kv/{key}`.
    const routes = described.map(({ operation, method }) => {
      const route = operation.path.replace(/\{.*$/, "*");
      return `${method.toUpperCase()} ${route}`;
    });
    expect([...new Set(routes)].sort()).toEqual([...served].sort());
    expect(served.length).toBeGreaterThan(30);
  });

  test("has unique operation ids", () => {
    const ids = Object.values(document.paths ?? {}).flatMap((path) =>
      Object.values(path as Record<string, { operationId?: string }>).map((one) => one.operationId),
    );
    expect(new Set(ids).size).toBe(ids.length);
    expect(ids).toEqual(expect.arrayContaining(["putValue", "postValue", "getDocsStartJs"]));
    for (const id of ids) expect(id).toMatch(/^[a-z][a-zA-Z]+$/);
  });

  test("lists every error code that a route can return", () => {
    const documented = new Set(OPERATIONS.flatMap(({ errors }) => errors));
    const missing = Object.keys(STATUS_CODES).filter((code) => !documented.has(code as never));
    // The last occurs only in etcd's user API.
    expect(missing).toEqual(["METHOD_NOT_ALLOWED", "AUTH_NOT_ENABLED"]);
  });

  test("describes no unused parameter", () => {
    const known = new Set(
      OPERATIONS.flatMap(({ query, watch }) => [
        ...Object.keys(query.shape),
        ...Object.keys(watch?.query.shape ?? {}),
      ]),
    );
    expect(Object.keys(PARAMETERS).filter((name) => !known.has(name))).toEqual([]);
  });

  test("has no header examples, which Swagger UI would send by default", () => {
    const headers = Object.values(document.components?.parameters ?? {});
    expect(headers.length).toBeGreaterThan(5);
    for (const header of headers) expect(header).not.toHaveProperty("example");
  });

  test("has named schemas for the types that generated clients need", () => {
    expect(Object.keys(document.components?.schemas ?? {})).toEqual(
      expect.arrayContaining([
        "KeyValue",
        "Error",
        "TxnRequest",
        "TxnResult",
        "Lease",
        "Lock",
        "WatchEvent",
      ]),
    );
  });

  test("has curl examples that work against the server", async ({ skip }) => {
    skip(spawnSync("curl", ["--json", "{}", "--version"]).status !== 0, "needs curl 7.82");
    const port = await site.listen();
    // Order by method, so that keys are written before they are read or deleted.
    const order = ["put", "post", "get", "delete"];
    const all = described
      .filter(({ method }) => method !== "head")
      .toSorted((a, b) => order.indexOf(a.method) - order.indexOf(b.method));
    const paths = document.paths as Record<string, Record<string, { "x-codeSamples"?: unknown }>>;
    for (const { operation, method, name } of all) {
      const samples = paths[operation.path]?.[method]?.["x-codeSamples"];
      const [{ source }] = samples as [{ source: string }];
      const line = source.replace("http://127.0.0.1:4001", `http://127.0.0.1:${port}`);
      // Streams never end, so curl times out, but it still prints the status.
      const seconds = operation.isStream === undefined ? 30 : 5;
      const quiet = line.replace(
        "curl",
        `curl -s -o /dev/null -w '%{http_code}' --max-time ${seconds}`,
      );
      const { stdout } = await run("sh", ["-c", `${quiet} || test $? = 28`]);
      const expected = new RegExp(operation.id === "renewLock" ? "^409$" : "^(2..|404)$");
      expect(stdout, `${name}: ${line}`).toMatch(expected);
    }
  });

  test("has only defaults that the server accepts", async () => {
    for (const operation of OPERATIONS.filter(({ isStream }) => isStream === undefined)) {
      const { example, path, methods, body } = operation;
      const [method] = methods;
      const url = new URL(example.url, "http://localhost");
      const paths = document.paths as Record<string, Record<string, { parameters?: unknown }>>;
      const parameters = (paths[path]?.[method]?.parameters ?? []) as readonly Parameter[];
      for (const { name, schema } of parameters) {
        if (schema?.default !== undefined) url.searchParams.set(name, String(schema.default));
      }
      const filled = body?.parse(example.body);
      const reply = await site.send(`${url.pathname}${url.search}`, {
        method: method.toUpperCase() as "GET",
        ...(filled !== undefined && { body: filled as Record<string, unknown> }),
      });
      expect(reply.text, operation.id).not.toMatch(/"code":"INVALID/);
    }
  });
});

describe("the web pages", () => {
  const docs = ["/docs", "/docs/start.js", "/docs/swagger-ui-bundle.js", "/docs/swagger-ui.css"];
  const ui = ["/ui", ...readdirSync(UI_FOLDER).map((name) => `/ui/${name}`)];
  const libraries = [...PACKAGE_FILES.keys()].filter((name) => name.startsWith("lib/"));
  const files = [...docs, ...ui, ...libraries.map((name) => `/ui/${name}`)];

  test.each(files)(
    "%s is served with a policy that allows loading only from this server",
    async (path) => {
      const { status, headers, text } = await site.send(path);
      expect(status).toBe(200);
      expect(text.length).toBeGreaterThan(50);
      expect(headers["content-security-policy"]).toMatch(
        /^default-src 'self'; img-src 'self' data:;/,
      );
      // The console may also send requests to other members: console-api.test.ts.
      const policy = headers["content-security-policy"];
      const loading = path === "/ui" ? policy.replace(/; connect-src [^;]*/, "") : policy;
      expect(loading).not.toMatch(/https?:|\*|unsafe/);
      expect(headers["x-content-type-options"]).toBe("nosniff");
    },
  );

  const styles = [
    "lib/uplot",
    "style",
    "components",
    "usage",
    "cluster",
    "keys",
    "comparison",
    "dialog",
    "narrow",
  ];
  test.each([
    ["/docs", docs.slice(1)],
    ["/ui", ["/ui/main.js", ...styles.map((name) => `/ui/${name}.css`)]],
  ])("%s loads nothing from another host", async (path, wanted) => {
    const { text } = await site.send(path);
    const loads = [...text.matchAll(/(?:src|href)="([^"]*)"/g)].map(([, target]) => target);
    expect(new Set(loads)).toEqual(new Set([...wanted, "data:,"]));
    expect(text).not.toMatch(/https?:|\/\/\w|<style|<script>|\son\w+=/);
    for (const style of wanted.filter((name) => name.endsWith(".css"))) {
      const { text: rules } = await site.send(style);
      expect(rules).not.toMatch(/@import|url\(\s*["']?(https?:)?\/\//);
    }
  });

  test("the API reference loads this node's OpenAPI document", async () => {
    const start = (await site.send("/docs/start.js")).text;
    expect(start).not.toMatch(/https?:|\/\/\w/);
    expect(start).toContain('url: "/openapi.json"');
    expect(start).toContain("validatorUrl: null");
  });

  test("serve no other files", async () => {
    const others = ["/docs/package.json", "/docs/..%2fpackage.json", "/docs/static/x"];
    const inUi = [
      "/ui/none.js",
      `/ui/${"a".repeat(300)}.js`,
      "/ui/..%2fmain.ts",
      "/ui/../main.ts",
      "/ui/lib/none.js",
      "/ui/lib",
    ];
    for (const path of [...others, ...inUi]) {
      expect(errorIn(await site.send(path)).code).toBe("ROUTE_NOT_FOUND");
    }
  });
});

/** Returns `METHOD path` for every route that is registered with Fastify. */
async function servedRoutes(): Promise<string[]> {
  const app = Fastify();
  const served: string[] = [];
  app.addHook("onRoute", ({ path, method }) => {
    for (const one of [method].flat()) served.push(`${one} ${path}`);
  });
  const gate = new Gate();
  const about = {
    name: "n1",
    clientUrl: "http://n1.test:4001",
    version: "1.2.3",
    cluster: () => "a",
    longTurn: () => null,
    overview: () => null,
    etcdVersion: "3.7.4",
  };
  const responder = new Responder({ name: "n1", gate });
  addRoutes(app, { gate, responder }, about);
  await app.ready();
  await app.close();
  return served;
}

test("the request schemas are as strict as the server, and leave defaulted fields optional", () => {
  const { components, paths } = openApiDocument("1");
  const { parameters, schemas } = components;
  expect(parameters["Quorate-Forward"].schema.enum).toEqual(["never"]);
  expect("two words").not.toMatch(new RegExp(parameters["Idempotency-Key"].schema.pattern));
  const timeout = paths["/v1/txn"].post.parameters.find(({ name }) => name === "timeout");
  const isTimeout = (text: string) => new RegExp(timeout.schema.pattern).test(text);
  expect(["2.5s", "1m", "61s", "5"].map(isTimeout)).toEqual([true, true, false, false]);
  expect([...schemas.Quota.if.required, ...schemas.Quota.else.required]).toEqual([
    "max_bytes",
    "max_keys",
  ]);
  expect(schemas.PutRequest.additionalProperties).toBe(false);
  // Type generators make a field with a default required.
  expect(JSON.stringify(schemas.TxnRequest)).not.toContain('"default":');
});
