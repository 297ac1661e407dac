/** The documentation site: its links resolve, it lists every page, and it builds. */
import { execFile } from "node:child_process";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { pageLink, sectionsOf } from "../../dev/docs/pages.ts";
import { ROOT, toolMissing } from "../dev/make-run.ts";

const documents = globSync(["*.md", "docs/*.md"], { cwd: ROOT });

function textOf(path: string): string {
  return readFileSync(join(ROOT, path), "utf8");
}

function withoutCode(text: string): string {
  return text.replace(/^```.*?^```$/gms, "").replace(/`[^`\n]*`/g, "code");
}

/** The anchors of a document, as GitHub and the site name them. */
function anchorsOf(path: string): string[] {
  const headings = textOf(path).matchAll(/^#+ (.*)$/gm);
  return [...headings].map(([, heading = ""]) => {
    const words = heading.toLowerCase().replace(/[^\p{L}\p{N}\s_-]/gu, "");
    return words.replace(/\s/g, "-");
  });
}

test("links between documents point to existing files and headings", () => {
  const links = documents.flatMap((from) => {
    const found = withoutCode(textOf(from)).matchAll(/\]\(([^)\s]+)\)/g);
    return [...found].map(([, href = ""]) => ({ from, href, to: pageLink(ROOT, from, href) }));
  });
  expect(links.length).toBeGreaterThan(15);
  const broken = links.filter(({ from, to }) => {
    const [page = "", anchor] = to?.split("#") ?? [];
    const path = page === "/" ? "README.md" : page.slice(1) || from;
    return anchor !== undefined && !anchorsOf(path).includes(anchor);
  });
  expect(broken).toEqual([]);
});

test("a link to a file that does not exist is an error", () => {
  expect(pageLink(ROOT, "docs/API.md", "SECURITY.md#tls")).toBe("/docs/SECURITY.md#tls");
  expect(pageLink(ROOT, "docs/API.md", "../README.md")).toBe("/");
  expect(pageLink(ROOT, "docs/API.md", "../src/main.ts#L1")).toBeNull();
  expect(() => pageLink(ROOT, "docs/API.md", "API2.md")).toThrow("docs/API.md links to API2.md");
});

test("the sidebar, built from the README's table, lists every page once", () => {
  const listed = sectionsOf(ROOT).flatMap(({ items }) => items.map(({ link }) => link));
  const inDocs = listed.filter((link) => link.startsWith("/docs/"));
  const expected = documents.filter((path) => path.startsWith("docs/")).map((path) => `/${path}`);
  expect(inDocs.sort()).toEqual(expected.sort());
});

test.skipIf(toolMissing !== null)("make site builds the docs site", async (context) => {
  const env = { ...process.env, npm_config_fetch_retries: "0" };
  const built = promisify(execFile)("make", ["--silent", "site"], { cwd: ROOT, env });
  const { stderr } = await built.catch((error: { stderr: string }) => error);
  const isOffline = /\b(ENOTFOUND|EAI_AGAIN|ECONNREFUSED|ETIMEDOUT)\b/.test(stderr);
  context.skip(isOffline, "the site's packages are not installed, and no registry is reachable");
  await built;
  const page = readFileSync(join(ROOT, "docs/site/dist/docs/SECURITY.html"), "utf8");
  expect(page).toContain('href="/docs/CONFIGURATION.html"');
});
