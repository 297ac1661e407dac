/** The test of the recipe for production, which is the same for every way to install a node. */
import { expect } from "vitest";
import { Recipe } from "./recipe.ts";
import type { Installation, Site } from "./site.ts";
import { connectProgram, meetRefusal, openConsole, scrapeMetrics, trustCa } from "./users.ts";

export async function followWholeRecipe(site: Site, installation: Installation): Promise<void> {
  const recipe = new Recipe(site, installation);
  await recipe.foundCluster();
  await trustCa(site);
  await meetRefusal(site);
  await recipe.createUsers();
  await recipe.acceptPasswords();
  await connectProgram(site);
  await openConsole(site);
  await scrapeMetrics(site);
  // Root's certificate still works.
  expect(await site.run("quorate get app/color --raw")).toBe("green");

  await recipe.startEmpty();
  // The users are gone, and root has the password from the settings.
  const withPassword = "env -u QUORATE_CERT -u QUORATE_CERT_KEY quorate --user root";
  const users = await site.run(`${withPassword} user list`);
  expect(users.split("\n").map((line) => JSON.parse(line).name)).toEqual(["root"]);
  await recipe.disableAuthentication();
}
