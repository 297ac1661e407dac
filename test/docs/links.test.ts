/** Links between pages resolve. */
import { globSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { anchorOf, pageLink, sectionsOf } from "../../dev/docs/pages.ts";
import { textOf } from "./manual.ts";

const ROOT = join(import.meta.dirname, "..", "..");
const documents = globSync(["*.md", "docs/*.md"], { cwd: ROOT });

function withoutBlocks(text: string): string {
  return text.replace(/^```.*?^```$/gms, "");
}

function withoutCode(text: string): string {
  return withoutBlocks(text).replace(/`[^`\n]*`/g, "code");
}

/** The anchors of a document's headings. */
function anchorsOf(path: string): string[] {
  const found = withoutBlocks(textOf(path)).matchAll(/^#+ (.*)$/gm);
  return [...found].map(([, heading]) => anchorOf(heading));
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
