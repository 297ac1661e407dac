/** The messages that the manual quotes are those of the source. */
import { globSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { blocksOf, sectionOf, textOf } from "./manual.ts";

/** The source, with strings that continue on the next line joined. */
const source = globSync("src/**/*.ts", { cwd: join(import.meta.dirname, "..", "..") })
  .map((path) => textOf(path).replace(/["`] \+\s+["`]/g, ""))
  .join("\n");

/** The phrases that the source lacks. Messages are composed at colons and at variable parts. */
function unknownIn(messages: string[]): string[] {
  const phrases = messages.flatMap((message) => message.split(/…|[:;] | (?=--allow-host)/));
  return phrases.map((phrase) => phrase.trim()).filter((phrase) => !source.includes(phrase));
}

test("docs/TROUBLESHOOTING.md quotes real messages", () => {
  const messages = blocksOf(textOf("docs/TROUBLESHOOTING.md"), "text").join("\n").split("\n");
  expect(messages.length).toBeGreaterThan(15);
  // Node.js writes this one.
  expect(unknownIn(messages)).toEqual(["connect ECONNREFUSED"]);
});

test("docs/BACKUPS.md quotes real warnings", () => {
  const rows = sectionOf(textOf("docs/BACKUPS.md"), "Warnings").matchAll(/^\|`(.*?)`\|/gm);
  const messages = [...rows].map(([, message]) => message);
  expect(messages.length).toBeGreaterThan(5);
  expect(unknownIn(messages)).toEqual([]);
});
