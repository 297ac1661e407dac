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
  expect(environment.QUORATE_ROOT_PASSWORD).toMatch(/^\$\{ROOT_PASSWORD:\?/);
});
