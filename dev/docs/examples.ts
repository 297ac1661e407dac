/** Shows the programs of examples/ in the manual. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

const EXAMPLES = join(import.meta.dirname, "..", "..", "examples");

/** A code block with the file from its first statement on, without the opening comment. */
export function exampleBlock(file: string, language: string): string {
  const text = readFileSync(join(EXAMPLES, file), "utf8");
  return `\`\`\`${language}\n${text.slice(text.search(/^(package|import) /m))}\`\`\``;
}
