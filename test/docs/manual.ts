/** Reads the pages of the manual, for tests that run their examples. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { must } from "../../src/lib/assert.ts";

const ROOT = join(import.meta.dirname, "..", "..");

export function textOf(path: string): string {
  return readFileSync(join(ROOT, path), "utf8");
}

/** The text under a heading, including its subsections. */
export function sectionOf(text: string, title: string): string {
  const [, level = "", rest] = text.split(new RegExp(`^(##+) ${title}\n`, "m"));
  const next = new RegExp(`^#{2,${level.length}} `, "m");
  return must(rest, `there is no section ${title}`).split(next)[0] ?? "";
}

/** The contents of the code blocks of a language. */
export function blocksOf(text: string, language: string): string[] {
  const found = text.matchAll(new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\``, "gms"));
  return [...found].map(([, block = ""]) => block.trim());
}

/** The commands of a `console` block, each with its output. Indented lines continue a command. */
export function stepsOf(block: string): { command: string; output: string }[] {
  const steps = block.matchAll(/^\$ (.*(?:\n {2}.*)*)((?:\n(?!\$ ).*)*)/gm);
  return [...steps].map(([, command = "", output = ""]) => ({ command, output: output.trim() }));
}

/** A script that defines `quorate` as the manual does, and runs the commands in another folder. */
export function withQuorate(folder: string, commands: string): string {
  const section = sectionOf(textOf("docs/GETTING-STARTED.md"), "Use the command line");
  return [`cd '${ROOT}'`, blocksOf(section, "sh")[0], `cd '${folder}'`, commands].join("\n");
}

/** Replaces each RFC 3339 time by a placeholder. */
export function withoutTimes(text: string): string {
  return text.replace(/\d{4}-\d\d-\d\dT[\d:.]+(Z|[-+][\d:]+)/g, "<time>");
}
