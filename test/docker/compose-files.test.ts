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
