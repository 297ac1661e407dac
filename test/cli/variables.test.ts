/** Warnings about unknown `QUORATE_*` variables, and normalization of the client's variables. */
import { Command } from "commander";
import { expect, test } from "vitest";
import { normalizeVariables, variableWarnings } from "../../src/cli/variables.ts";
import { addServeCommand } from "../../src/cli/commands/serve.ts";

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
