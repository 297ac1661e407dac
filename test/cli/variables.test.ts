/** Checks of unknown `QUORATE_*` variables, and normalization of the client's variables. */
import { globSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { Command } from "commander";
import { expect, test } from "vitest";
import { normalizeVariables, variableWarnings } from "../../src/cli/arguments/variables.ts";
import { addServeCommand } from "../../src/cli/commands/serve.ts";
import { createProgram } from "../../src/cli/program.ts";
import { inProcess } from "./in-process.ts";

const program = new Command();
addServeCommand(program);

test.each([
  ["QUORATE_CLIENT_CERT_AUHT", "QUORATE_CLIENT_CERT_AUTH"],
  ["QUORATE_ENDPOINT", "QUORATE_ENDPOINTS"],
  ["quorate_data_dir", "QUORATE_DATA_DIR"],
])("%s causes a warning that suggests %s", (name, meant) => {
  expect(variableWarnings(program, { [name]: "x" })).toEqual([
    `the variable ${name} is unknown and ignored: did you mean ${meant}?`,
  ]);
});

test("known QUORATE_* variables, including those set by Kubernetes, cause no warning", () => {
  const names = `NAME CONFIG TOKEN ENDPOINTS LOCK_TOKEN LOCK_KEY EVENT KEY VALUE REVISION PORT
    SERVICE_HOST SERVICE_PORT SERVICE_PORT_CLIENT PORT_4001_TCP PORT_4001_TCP_ADDR PEERS_PORT`;
  const env = names.split(/\s+/).map((name) => [`QUORATE_${name}`, "tcp://10.0.0.1:4001"] as const);
  expect(variableWarnings(program, Object.fromEntries(env))).toEqual([]);
  expect(variableWarnings(program, { QUORATE_PORT: "4001" })).toHaveLength(1);
});

test("empty variables are unset, and line endings are trimmed except in QUORATE_VALUE", () => {
  const env = { QUORATE_ENDPOINTS: "", QUORATE_TOKEN: "t\r\n", QUORATE_VALUE: "v\n" };
  normalizeVariables(env);
  expect(env).toEqual({ QUORATE_TOKEN: "t", QUORATE_VALUE: "v\n" });
});

/** A command that needs no node. */
const runWith = (env: Record<string, string>) => inProcess(["completion", "bash"], { env });

test.each([
  ["QUORATE_ROOT_PASWORD", "QUORATE_ROOT_PASSWORD"],
  ["QUORATE_ROOT_PASSWORDS", "QUORATE_ROOT_PASSWORD"],
  ["QUORATE_ROOT-PASSWORD", "QUORATE_ROOT_PASSWORD"],
  ["QUORATE_ROOT_PASSWROD", "QUORATE_ROOT_PASSWORD"],
  ["QUOARTE_ROOT_PASSWORD", "QUORATE_ROOT_PASSWORD"],
  ["\ufeffQUORATE_ROOT_PASSWORD", "QUORATE_ROOT_PASSWORD"],
  ["quorate_root_password", "QUORATE_ROOT_PASSWORD"],
  ["QUORATE_ENDPOINT", "QUORATE_ENDPOINTS"],
  ["QUORATE_TOKNE", "QUORATE_TOKEN"],
])("%s is a usage error, unless %s is set too", async (name, meant) => {
  const refusal = { code: 2, stdout: "", stderr: expect.stringContaining(`rename it to ${meant}`) };
  expect(await runWith({ [name]: "x" })).toEqual(refusal);
  expect(await runWith({ [name]: "x", [meant]: "" })).toEqual(refusal);
  expect((await runWith({ [name]: "x", [meant]: "x" })).code).toBe(0);
});

test.each([
  ["QUORATE_ENDPOINT", []],
  ["QUORATE_TIMEOUTS", ["--timeout", "1s"]],
  ["QUORATE_TOKNE", ["--user", "ann:secret"]],
])("%s only causes a warning if an option overrides it", async (name, options) => {
  const args = ["-e", "127.0.0.1:1", "get", "a", ...options];
  const warning = expect.stringContaining(`${name} is unknown and ignored`);
  expect(await inProcess(args, { env: { [name]: "x" } })).toMatchObject({
    code: 3,
    stderr: warning,
  });
  expect((await inProcess(args, { env: { QUORATE_CACERTS: "x" } })).code).toBe(2);
});

test.each(["QUORATE_ROOT_PASWRD", "QUORATE_TNKEO", "QUORATE_VERSION", "QUORATE_KEYS"])(
  "%s only causes a warning",
  async (name) => {
    const warning = expect.stringContaining(`${name} is unknown and ignored`);
    expect(await runWith({ [name]: "x" })).toMatchObject({ code: 0, stderr: warning });
  },
);

test("the deployment files and the examples set only known variables", async () => {
  const root = join(import.meta.dirname, "../..");
  const patterns = ["{deploy,examples}/**", "docker-compose*.yml", "Dockerfile"];
  const names = globSync(patterns, { cwd: root, exclude: ["**/node_modules"] })
    .map((file) => join(root, file))
    .filter((path) => statSync(path).isFile())
    .flatMap((path) => readFileSync(path, "utf8").match(/\bQUORATE_[A-Z_]+/g) ?? []);
  expect(names).toContain("QUORATE_ROOT_PASSWORD");
  // Only Compose reads these, from its `.env`.
  const ofCompose = /^QUORATE_(IMAGE|OWNER|ADDRESS|CLUSTER)$/;
  const set = names.filter((name) => !ofCompose.test(name));
  const env = Object.fromEntries(set.map((name) => [name, "x"]));
  expect(variableWarnings(await createProgram(), env)).toEqual([]);
});
