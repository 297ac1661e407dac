/** Lists the pages of the documentation site in README.md's order, and resolves their links. */
import { existsSync, readFileSync } from "node:fs";
import { basename, join, posix } from "node:path";

interface Page {
  readonly text: string;
  readonly link: string;
}

/** A group of pages in the sidebar. */
export interface Section {
  readonly text: string;
  readonly items: Page[];
}

/** Parses the README's table of pages. A row with a non-empty first cell starts a section. */
export function sectionsOf(root: string): Section[] {
  const readme = readFileSync(join(root, "README.md"), "utf8");
  const rows = readme.matchAll(/^\|([^|]*)\|\[.*?\]\(([\w/-]+\.md)\)\|/gm);
  const sections: Section[] = [];
  for (const [, text = "", path = ""] of rows) {
    if (text !== "") sections.push({ text, items: [] });
    sections.at(-1)?.items.push(pageOf(root, path));
  }
  return sections;
}

/**
 * Resolves a link in the document `from` to its address on the site. Page addresses start with a
 * slash. Returns null if the target file is not a page.
 */
export function pageLink(root: string, from: string, href: string): string | null {
  if (/^([a-z]+:|#)/.test(href)) return href;
  const [path = "", anchor] = href.split("#");
  const target = path === "" ? from : posix.join(posix.dirname(from), path);
  if (!existsSync(join(root, target))) throw new Error(`${from} links to ${href}: no such file`);
  if (!isPage(target)) return null;
  return `${addressOf(target)}${anchor === undefined ? "" : `#${anchor}`}`;
}

/** Pages are the Markdown files in `docs` and in the repository root. */
export function isPage(path: string): boolean {
  return /^(docs\/)?[\w-]+\.md$/.test(path);
}

/** A page's title is its first heading. */
export function pageOf(root: string, path: string): Page {
  const [, title = basename(path)] = /^# (.*)$/m.exec(readFileSync(join(root, path), "utf8")) ?? [];
  return { text: title, link: addressOf(path) };
}

/** The anchor of a heading, as GitHub names it. The site uses the same one. */
export function anchorOf(heading: string): string {
  const words = heading.toLowerCase().replace(/[^\p{L}\p{N}\s_-]/gu, "");
  return words.replace(/\s/g, "-");
}

function addressOf(path: string): string {
  return path === "README.md" ? "/" : `/${path}`;
}
