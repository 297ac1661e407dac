/** Makes a site of the Markdown files of the repository: `make site`. */
import { existsSync } from "node:fs";
import { join, relative } from "node:path";
import type { Plugin } from "vite";
import { defineConfig, type MarkdownRenderer } from "vitepress";
import { anchorOf, isPage, pageLink, pageOf, sectionsOf } from "../../../dev/docs/pages.ts";

const ROOT = join(import.meta.dirname, "../../..");

const logo = `data:image/svg+xml,${encodeURIComponent(
  `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 24 24" fill="#4353d8" stroke="#4353d8">
  <circle cx="12" cy="5" r="3.4"/><circle cx="5" cy="17.5" r="3.4"/>
  <circle cx="19" cy="17.5" r="3.4"/><path d="M10.4 8 6.6 14.5M13.6 8l3.8 6.5M8.4 17.5h7.2"/>
  </svg>`,
)}`;

/**
 * Links to pages lead there. A document that is named as code becomes a link, too, with its title.
 * The source is not on the site: a link to it only shows the file and the line.
 */
function linkPages(md: MarkdownRenderer): void {
  md.core.ruler.push("link_pages", ({ tokens, env, Token }) => {
    const from = relative(ROOT, env.realPath ?? env.path);
    for (const block of tokens) {
      let tag = "";
      block.children = (block.children ?? []).flatMap((token) => {
        if (token.type === "link_open") {
          const href = token.attrGet("href") ?? "";
          const link = pageLink(ROOT, from, href);
          tag = link === null ? "abbr" : "a";
          token.attrs = link === null ? [["title", href.replace("../", "")]] : [["href", link]];
        }
        if (token.type.startsWith("link_")) token.tag = tag;
        if (token.type === "link_close") tag = "";
        const isName = token.type === "code_inline" && tag === "" && isPage(token.content);
        if (!isName || !existsSync(join(ROOT, token.content))) return [token];
        const title = new Token("text", "", 0);
        const page = pageOf(ROOT, token.content);
        title.content = page.text;
        const open = new Token("link_open", "a", 1);
        open.attrSet("href", page.link);
        return [open, title, new Token("link_close", "a", -1)];
      });
    }
  });
}

/** Shows Mermaid blocks as pictures, as GitHub does. */
function drawDiagrams(md: MarkdownRenderer): void {
  md.core.ruler.push("draw_diagrams", ({ tokens }) => {
    for (const token of tokens) {
      if (token.type !== "fence" || token.info !== "mermaid") continue;
      token.type = "html_block";
      token.content = `<Diagram source="${md.utils.escapeHtml(token.content)}" />`;
    }
  });
}

/** Pages that lie outside of this folder do not find its packages. What renders them does. */
const vueFromHere: Plugin = {
  name: "vue-from-here",
  enforce: "pre",
  resolveId: (id, _importer, { ssr }) => {
    return ssr && /^vue(\/|$)/.test(id) ? { id, external: true } : null;
  },
};

const sections = sectionsOf(ROOT);

export default defineConfig({
  title: "Quorate",
  description: "A fault-tolerant key-value server with an HTTP API and the etcd v3 API",
  srcDir: ROOT,
  srcExclude: ["!(docs)/**/*", "docs/site/**"],
  rewrites: { "README.md": "index.md" },
  outDir: "dist",
  head: [["link", { rel: "icon", href: logo }]],
  markdown: { config: (md) => md.use(linkPages).use(drawDiagrams), anchor: { slugify: anchorOf } },
  vite: { plugins: [vueFromHere] },
  themeConfig: {
    logo,
    outline: [2, 3],
    search: { provider: "local" },
    nav: sections.map(({ text, items }) => ({ text, link: items[0]?.link ?? "/" })),
    sidebar: sections,
  },
  transformPageData: ({ filePath }) => {
    if (filePath !== "README.md") return;
    return { frontmatter: { pageClass: "first-page", sidebar: false, aside: false } };
  },
});
