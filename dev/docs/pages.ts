/**
 * The documents as pages of a site: which there are, in which order, and where a link leads.
 * README.md has the order.
 */
import { existsSync, readFileSync } from "node:fs";
import { basename, join, posix } from "node:path";

interface Page {
  readonly text: string;
  readonly link: string;
}

/** A group of the side bar. */
export interface Section {
  readonly text: string;
  readonly items: Page[];
}

/** The rows of the README's table of pages. One with a first cell starts a section. */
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
 * Where a link of the document `from` leads on the site: a page begins with a slash. `null`: to a
 * file that is no page.
 */
export function pageLink(root: string, from: string, href: string): string | null {
  if (/^([a-z]+:|#)/.test(href)) return href;
  const [path = "", anchor] = href.split("#");
  const target = path === "" ? from : posix.join(posix.dirname(from), path);
  if (!existsSync(join(root, target))) throw new Error(`${from} links to ${href}: no such file`);
  if (!isPage(target)) return null;
  return `${addressOf(target)}${anchor === undefined ? "" : `#${anchor}`}`;
}

/** Documents are those of `docs`, and those beside README.md. */
export function isPage(path: string): boolean {
  return /^(docs\/)?[\w-]+\.md$/.test(path);
}

/** Its title is its first heading. */
export function pageOf(root: string, path: string): Page {
  const [, title = basename(path)] = /^# (.*)$/m.exec(readFileSync(join(root, path), "utf8")) ?? [];
  return { text: title, link: addressOf(path) };
}

function addressOf(path: string): string {
  return path === "README.md" ? "/" : `/${path}`;
}
