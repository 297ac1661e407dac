/** The tables of the manual that are generated from the source. */
import { expect, test } from "vitest";
import { prose, table } from "../../dev/docs/markdown.ts";
import { pagesWithRegions, regenerate } from "../../dev/docs/generated-regions.ts";

const START = "<!--generated:error-codes-->";
const END = "<!--/generated-->";

test.each([...pagesWithRegions()])("the generated tables in %s are up to date", async (_, page) => {
  expect(page, "run: npm run docs").toBe(await regenerate(page));
});

test("only the text between the markers is replaced", async () => {
  const page = await regenerate(`before\n${START}old${END}\nbetween\n${START}${END}\nafter`);
  expect(page.replace(/\n\n\|.*?\|\n\n/gs, "TABLE")).toBe(
    `before\n${START}TABLE${END}\nbetween\n${START}TABLE${END}\nafter`,
  );
  expect(page).toContain("|`COMMIT_TIMEOUT`|504|`unknown`|only for a request that waits for");
  expect(page).toContain("|`INTERNAL`|500|`unknown`|no|");
  expect(page).toContain("|`REQUEST_TIMEOUT`|408|`not_applied`|yes|");
});

test("an invalid marker is an error, so that no text is overwritten", async () => {
  await expect(regenerate(`<!--generated:eror-->${END}`)).rejects.toThrow("names no generator");
  await expect(regenerate(`${START} text`)).rejects.toThrow("has no");
  await expect(regenerate(`${START} text ${START}${END}`)).rejects.toThrow("has no");
});

test("help texts are escaped in table cells", () => {
  expect(table(["A"], [[prose("<name> or *|--data-dir.")]])).toBe(
    "|A|\n|---|\n|\\<name> or \\*\\|`--data-dir`.|",
  );
  expect(prose("Use http://<host>:2379.")).toBe("Use `http://<host>:2379`.");
});
