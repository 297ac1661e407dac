/** The recipe for production in docs/GETTING-STARTED.md, with the files of `deploy/compose`. */
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { ROOT } from "../dev/make-run.ts";
import { textOf } from "../docs/manual.ts";
import { Recipe } from "../docs/production/recipe.ts";
import { Site } from "../docs/production/site.ts";
import { needMissing } from "../docs/production/users.ts";
import { followWholeRecipe } from "../docs/production/whole-recipe.ts";
import { engineMissing } from "./engine.ts";
import { compose, Hosts } from "./hosts.ts";

const IMAGE = `quorate:test-${randomBytes(4).toString("hex")}`;
const SETTINGS_OF_0_11 = `NAME=n1
ADDRESS=10.0.0.1
CLUSTER=n1=https://10.0.0.1:5001,n2=https://10.0.0.2:5001,n3=https://10.0.0.3:5001
`;

const tool = compose === null ? "Docker Compose" : needMissing;
const missing = engineMissing ?? (tool && `${tool} is missing`);
const docker = (...args: readonly string[]) => promisify(execFile)("docker", args);

describe.skipIf(missing !== null)(missing ?? "three hosts with Docker Compose", () => {
  beforeAll(() => docker("build", "--quiet", "--tag", IMAGE, ROOT));
  afterAll(() => docker("image", "rm", "--no-prune", IMAGE));

  test("the cluster ends usable, and is never open", async () => {
    const site = new Site();
    await followWholeRecipe(site, new Hosts(site, IMAGE));
  });

  test("with an .env that lacks the prefix QUORATE_, Compose refuses to start", async () => {
    const site = new Site();
    const hosts = new Hosts(site, IMAGE);
    const [host] = site.hosts;
    hosts.copy(host, "docker-compose.yml");
    await hosts.run(host, `echo '${SETTINGS_OF_0_11}' > .env`);
    await expect(hosts.run(host, "docker compose config")).rejects.toThrow(/QUORATE_.*in \.env/);
  });

  test("with passwords.yml copied but not enabled, nodes require client certificates", async () => {
    const site = new Site();
    const hosts = new Hosts(site, IMAGE);
    for (const host of site.hosts) hosts.copy(host, "passwords.yml");
    await new Recipe(site, hosts).foundCluster();
  });

  test.for(["", "QUORATE_ROOT_PASSWORD="])(
    "passwords.yml needs a root password: '%s'",
    async (line) => {
      const site = new Site();
      const hosts = new Hosts(site, IMAGE);
      const [host] = site.hosts;
      const [, settings] = site.blocks("Accept passwords and tokens");
      hosts.copy(host, "docker-compose.yml");
      hosts.copy(host, "passwords.yml");
      const password = settings.replace(/^QUORATE_ROOT_PASSWORD=.*/m, line);
      await hosts.run(host, `echo '${textOf("deploy/compose/n1.env")}${password}' > .env`);
      await expect(hosts.run(host, "docker compose config")).rejects.toThrow("password of root");
    },
  );
});
