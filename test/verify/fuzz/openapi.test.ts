/**
 * Sends boundary values to every route of the OpenAPI document, and checks that the node survives.
 * `STRANGE_ROUNDS` sets the length of the run, and `STRANGE_SEED` its seed.
 */
import { readFileSync } from "node:fs";
import { expect, onTestFinished, test } from "vitest";
import { startEtcdSite } from "../../etcd/api/etcd-site.ts";
import { Prng } from "../../support/prng.ts";
import { finishOrCancel, ROUNDS, SEED } from "./unusual-values.ts";

/** A schema, a parameter or a reference to one. */
interface Part {
  readonly $ref?: string;
  readonly name?: string;
  readonly in?: string;
  readonly schema?: Part;
  readonly type?: string | readonly string[];
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly anyOf?: readonly Part[];
  readonly oneOf?: readonly Part[];
  readonly items?: Part;
  readonly properties?: Readonly<Record<string, Part>>;
  readonly required?: readonly string[] | boolean;
  readonly pattern?: string;
  readonly minimum?: number;
  readonly maximum?: number;
}

interface Operation {
  readonly parameters?: readonly Part[];
  readonly requestBody?: { readonly content: Readonly<Record<string, Part>> };
}

const { paths, components } = JSON.parse(readFileSync("docs/openapi.json", "utf8")) as {
  readonly paths: Record<string, Record<string, Operation>>;
  readonly components: Record<string, Record<string, Part>>;
};

const NUMBERS = [0, 1, 1, 2, 30, -1, 0.0005, 1.5, 2 ** 31, 2 ** 53 - 1, 1 - 2 ** 53, 2 ** 53];
const DIGITS = ["0", "1", "1", "2", "3", "30", "9007199254740991", "9007199254740992"];
const TIMES = ["0ms", "0.5ms", "1.0005s", "5s", "30s", "60s", "1", "0.0001", "9999999h"];
const TAGS = ["*", '"0"', '"1"', '"1", "2"', 'W/"1"', '"9007199254740992"', '"1-1"'];
const NAMES = ["a", "a", "a", "b", "1", "2", "a/", "a/b", "locks/a/1", "root", "n1", "YQ=="];
const ODD = ["", "\0", "/", "__proto__", "\ud800", "\u{10ffff}", "0", "18446744073709551615"];
const LONG = [128, 256, 257, 1_024, 1_025, 4_096, 4_097].flatMap((length) => {
  return ["k".repeat(length), "é".repeat(length)];
});
/** Plausible values, by parameter or property name. */
const PLAUSIBLE_VALUES: readonly (readonly [RegExp, readonly string[]])[] = [
  [/^(timeout|wait|max_stale|ttl)$/, TIMES],
  [/^(id|lease|version|Last-Event-ID|Quorate-Timeout-Ms)$/, DIGITS],
  [/^cursor$/, [...DIGITS, "YQ", "eno", "bG9ja3Mv", "bG9ja3MvYS8x"]],
  [/^If-/, TAGS],
  [/^events$/, ["put", "delete,expire"]],
  [/^Quorate-Forward$/, ["true", "false"]],
];
/** Skipped routes: they would break the single-node cluster, enable auth, or only serve files. */
const SKIPPED_ROUTES = /^(post|patch) \/v1\/cluster\/members$|^put \/v1\/auth|\/docs|openapi/;

function resolved(part: Part): Part {
  const [, , kind = "", name = ""] = part.$ref?.split("/") ?? [];
  return components[kind]?.[name] ?? part;
}

function valueOf(random: Prng, part: Part, name = ""): unknown {
  const schema = resolved(part);
  const { anyOf = schema.oneOf, items = {}, properties = {}, required, minimum, maximum } = schema;
  if (anyOf) return valueOf(random, random.pick(anyOf), name);
  if (schema.enum || "const" in schema) return random.pick(schema.enum ?? [schema.const]);
  const type = random.pick([schema.type ?? ["string", "number", "null"]].flat());
  if (type === "null") return null;
  if (type === "boolean") return random.pick([true, false]);
  if (type === "integer" || type === "number") {
    return random.pick([...NUMBERS, minimum ?? 1, maximum ?? 1]);
  }
  if (type === "array") {
    return Array.from({ length: random.pick([0, 1, 1, 2]) }, () => valueOf(random, items, name));
  }
  if (type === "object") {
    const isNeeded = (key: string) => [required].flat().includes(key);
    const some = Object.entries(properties).filter(([key]) => isNeeded(key) || random.chance(33));
    return Object.fromEntries(some.map(([key, each]) => [key, valueOf(random, each, key)]));
  }
  if (random.chance(15)) return random.pick(random.pick([ODD, LONG]));
  const fitting = PLAUSIBLE_VALUES.find(([names]) => names.test(name))?.[1];
  return random.pick(fitting ?? (schema.pattern?.startsWith("^\\d") ? DIGITS : NAMES));
}

function requestOf(random: Prng, route: string, { parameters = [], requestBody }: Operation) {
  const headers: Record<string, string> = {};
  const query: string[] = [];
  let path = route;
  for (const { name = "", in: place, schema = {}, required } of parameters.map(resolved)) {
    if (required !== true && !random.chance(name === "Idempotency-Key" ? 50 : 15)) continue;
    const text = String(valueOf(random, schema, name));
    const escaped = encodeURIComponent(text.toWellFormed());
    if (place === "path") path = path.replace(`{${name}}`, escaped);
    else if (place === "query") query.push(`${name}=${escaped}`);
    else headers[name] = /^[ -~]*$/.test(text) ? text : escaped;
  }
  // Use mostly unique idempotency keys, or every request would conflict.
  if ("Idempotency-Key" in headers && random.chance(80)) {
    headers["Idempotency-Key"] = String(random.below(2 ** 30));
  }
  const url = `${path}?${query.join("&")}`;
  if (requestBody === undefined) return { url, headers, body: "" };
  const [type, { schema = {} }] = random.pick(Object.entries(requestBody.content));
  const body = JSON.stringify(valueOf(random, schema));
  return { url, headers: { ...headers, "content-type": type }, body };
}

test("no parameter or property value crashes the node", async () => {
  const site = await startEtcdSite();
  onTestFinished(() => site.close());
  const random = new Prng(SEED);
  const routes = Object.entries(paths)
    .flatMap(([path, methods]) => Object.entries(methods).map((each) => [path, ...each] as const))
    .filter(([path, method]) => !SKIPPED_ROUTES.test(`${method} ${path}`));
  // These have the most parameters and properties.
  const rich = routes.filter(([path]) => /^\/v1\/(txn|kv|locks)/.test(path));
  const send = async (chosen: typeof routes, when: string) => {
    const calls = chosen.map(([path, method, operation]) => {
      const { url, headers, body } = requestOf(random, path, operation);
      const verb = method === "get" && random.chance(15) ? "head" : method;
      return site.request(verb, url, headers).end(body);
    });
    await finishOrCancel(calls, site);
    expect(site.fatal.mock.calls.splice(0), when).toEqual([]);
  };
  // The lock of an import makes the node refuse all later writes, so its routes come last.
  const locking = routes.filter(([path]) => path === "/v1/admin/import/lock");
  const others = routes.filter((route) => !locking.includes(route));
  for (let round = 0; round < ROUNDS; round++) {
    await send([...others, ...rich, ...rich], `round ${round}`);
  }
  expect(site.service.revision).toBeGreaterThan(ROUNDS);
  await send([...Array.from({ length: ROUNDS }, () => locking).flat(), ...rich], "import lock");
});
