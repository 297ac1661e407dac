/** Parses and indents JSON without rounding its numbers, or changing its strings. */
import { type Node, type ParseError, parseTree } from "jsonc-parser";

/** The source text of a scalar, or an object or array. The names in an array are its indexes. */
export type JsonNode =
  | string
  | {
      readonly brackets: "{}" | "[]";
      readonly entries: readonly (readonly [name: string, node: JsonNode])[];
    };

/** Deeper documents are shown as text, as rendering them would overflow the stack. */
const DEPTH_MAX = 100;

/** Whether the text starts like a JSON object or array. */
export function looksLikeJson(text: string): boolean {
  return /^\s*[[{]/.test(text);
}

/** Parses a JSON object or array. Returns undefined for any other text. */
export function jsonTree(text: string): JsonNode | undefined {
  if (!looksLikeJson(text)) return undefined;
  const json = text.replace(/^\ufeff/, "");
  const errors: ParseError[] = [];
  try {
    const root = parseTree(json, errors, { disallowComments: true });
    return root === undefined || errors.length > 0 ? undefined : nodeOf(json, root, 0);
  } catch {
    // The text is nested too deeply for `nodeOf`, or for the parser's stack.
    return undefined;
  }
}

function nodeOf(json: string, node: Node, depth: number): JsonNode {
  if (node.children === undefined) return sourceOf(json, node);
  if (depth === DEPTH_MAX) throw new RangeError("too deep");
  const entries = node.children.map((child, at) => {
    if (node.type === "array") return [String(at), nodeOf(json, child, depth + 1)] as const;
    const [name, value] = child.children as [Node, Node];
    return [sourceOf(json, name).slice(1, -1), nodeOf(json, value, depth + 1)] as const;
  });
  return { brackets: node.type === "array" ? "[]" : "{}", entries };
}

function sourceOf(json: string, { offset, length }: Node): string {
  return json.slice(offset, offset + length);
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
