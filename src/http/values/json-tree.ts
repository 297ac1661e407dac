/** Parses and indents JSON without rounding its numbers, or changing its strings. */

/** The source text of a scalar, or an object or array. The names in an array are its indexes. */
export type JsonNode =
  | string
  | {
      readonly brackets: "{}" | "[]";
      readonly entries: readonly (readonly [name: string, node: JsonNode])[];
    };

const TOKEN = /"(?:[^"\\]|\\.)*"|[{}[\]]|[^\s{}[\],:"]+/g;
/** Deeper documents are shown as text, as rendering them would overflow the stack. */
const DEPTH_MAX = 100;

/** Whether the text starts like a JSON object or array. */
export function looksLikeJson(text: string): boolean {
  return /^\s*[[{]/.test(text);
}

/** Parses a JSON object or array. Returns undefined for any other text. */
export function jsonTree(text: string): JsonNode | undefined {
  if (!looksLikeJson(text)) return undefined;
  try {
    JSON.parse(text.replace(/^\ufeff/, ""));
    return nodeOf((text.match(TOKEN) ?? []).toReversed(), 0);
  } catch {
    return undefined;
  }
}

function nodeOf(tokens: string[], depth: number): JsonNode {
  const token = tokens.pop() ?? "";
  if (token !== "{" && token !== "[") return token;
  if (depth === DEPTH_MAX) throw new RangeError("too deep");
  const brackets = token === "{" ? "{}" : "[]";
  const entries: [string, JsonNode][] = [];
  while (tokens.at(-1) !== brackets[1]) {
    const name = token === "{" ? (tokens.pop() ?? "").slice(1, -1) : String(entries.length);
    entries.push([name, nodeOf(tokens, depth + 1)]);
  }
  tokens.pop();
  return { brackets, entries };
}

/** Formats a tree with one field on each line. */
export function indentJson(root: JsonNode): string {
  const parts: string[] = [];
  const write = (node: JsonNode, lineStart: string): void => {
    if (typeof node === "string") return void parts.push(node);
    const { brackets, entries } = node;
    const inner = `${lineStart}  `;
    parts.push(brackets.charAt(0));
    for (const [at, [name, child]] of entries.entries()) {
      parts.push(at > 0 ? "," : "", inner, brackets === "{}" ? `"${name}": ` : "");
      write(child, inner);
    }
    parts.push(entries.length > 0 ? lineStart : "", brackets.charAt(1));
  };
  write(root, "\n");
  return parts.join("");
}
