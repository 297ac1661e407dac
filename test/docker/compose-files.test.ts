/** Rules for every Compose file. */
import { expect, test } from "vitest";
import { parse } from "yaml";
import { textOf } from "../docs/manual.ts";

test.each(["docker-compose.yml", "docker-compose.grow.yml", "deploy/compose/docker-compose.yml"])(
  "%s limits the log of every service",
  (file) => {
    for (const service of Object.values(parse(textOf(file), { merge: true }).services)) {
      expect(service).toHaveProperty("logging.options.max-size");
    }
  },
);

test("no variable makes the file for production accept clients without a certificate", () => {
  const { environment } = parse(textOf("deploy/compose/docker-compose.yml")).services.quorate;
  expect(environment).toMatchObject({ QUORATE_CLIENT_CERT_AUTH: "true" });
  expect(textOf("deploy/compose/n1.env")).not.toContain("COMPOSE_FILE");
});

test("the file that accepts such clients requires a root password", () => {
  const { environment } = parse(textOf("deploy/compose/passwords.yml")).services.quorate;
  expect(environment.QUORATE_ROOT_PASSWORD).toMatch(/^\$\{QUORATE_ROOT_PASSWORD:\?/);
});

// Compose prefers the shell's variables to those in .env, and WSL exports NAME.
test.each(["docker-compose.yml", "passwords.yml"])(
  "%s for production reads only variables that begin with QUORATE_",
  (file) => {
    const variables = textOf(`deploy/compose/${file}`).match(/(?<=\$\{)\w+/g);
    expect(variables.filter((name) => !name.startsWith("QUORATE_"))).toEqual([]);
  },
);
