/** Finds the first error in YAML. The console loads this module with its editor. */
import { type Document, isAlias, isMap, isScalar, parseAllDocuments, visit } from "yaml";
import { lineAt } from "../../lib/text.ts";

interface Mistake {
  readonly offset: number;
  readonly why: string;
}

/** Returns null if all documents of the text are valid. Unknown tags are allowed. */
export function yamlProblem(text: string): { line: number; why: string } | null {
  const mistake = firstMistake(text);
  if (mistake === null) return null;
  return { line: lineAt(text, Math.min(mistake.offset, text.trimEnd().length)), why: mistake.why };
}

function firstMistake(text: string): Mistake | null {
  // The parser's own check for duplicate keys takes quadratic time.
  const options = { prettyErrors: false, uniqueKeys: false, intAsBigInt: true };
  try {
    for (const document of parseAllDocuments(text, options)) {
      const [error] = document.errors;
      const mistake = error ? { offset: error.pos[0], why: error.message } : badNameIn(document);
      if (mistake !== null) return mistake;
    }
    return null;
  } catch {
    // The parser throws only if its stack overflows.
    return { offset: 0, why: "it is nested too deeply" };
  }
}

/** Finds a duplicate key, or an alias without an anchor. */
function badNameIn(document: Document): Mistake | null {
  const anchors = new Set<string | undefined>();
  let mistake: Mistake | null = null;
  visit(document, {
    Node(_, node) {
      anchors.add(node.anchor);
      if (isAlias(node) && !anchors.has(node.source)) {
        mistake ??= { offset: node.range?.[0] ?? 0, why: "this alias has no anchor before it" };
      }
      if (!isMap(node)) return;
      const keys = new Set<unknown>();
      for (const key of node.items.map((item) => item.key).filter(isScalar)) {
        if (keys.has(key.value))
          mistake ??= { offset: key.range?.[0] ?? 0, why: "this key is a duplicate" };
        keys.add(key.value);
      }
    },
  });
  return mistake;
}
