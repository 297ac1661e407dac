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

/** A script that runs the commands in a folder, with the checkout's `quorate`. */
export function withQuorate(folder: string, commands: string): string {
  return [`PATH='${ROOT}/dev/bin':$PATH`, `cd '${folder}'`, commands].join("\n");
}

/** Replaces each RFC 3339 time by a placeholder. */
export function withoutTimes(text: string): string {
  return text.replace(/\d{4}-\d\d-\d\dT[\d:.]+(Z|[-+][\d:]+)/g, "<time>");
}

/** JSON fields that depend on time or on elections. */
const VARYING = ["request_id", "deadline_ms", "leader", "client_url", "term"];

/** Removes what differs between runs, the values of `more` fields, and the CRs of headers. */
export function comparable(text: string, more: readonly string[] = []): string {
  const fields = new RegExp(`"(${[...VARYING, ...more].join("|")})":("[^"]*"|\\d+)`, "g");
  return withoutTimes(text.replace(fields, "$1")).replaceAll("\r", "");
}
