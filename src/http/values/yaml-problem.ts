/** Finds the first error in YAML. The console loads this module with its editor. */
import {
  type Document,
  isAlias,
  isCollection,
  isMap,
  isScalar,
  parseAllDocuments,
  visit,
} from "yaml";
import { lineAt } from "../../lib/text.ts";

interface Mistake {
  readonly offset: number;
  readonly why: string;
}

/**
 * Returns null if all documents of the text are valid. Unknown tags are allowed. An empty file and
 * most prose are valid YAML, so `needsCollection` also requires a mapping or a list.
 */
export function yamlProblem(
  text: string,
  { needsCollection = false }: { readonly needsCollection?: boolean } = {},
): { line: number; why: string } | null {
  const mistake = firstMistake(text, needsCollection);
  if (mistake === null) return null;
  return { line: lineAt(text, Math.min(mistake.offset, text.trimEnd().length)), why: mistake.why };
}

function firstMistake(text: string, needsCollection: boolean): Mistake | null {
  // The parser's own check for duplicate keys takes quadratic time.
  const options = { prettyErrors: false, uniqueKeys: false, intAsBigInt: true };
  try {
    const documents = parseAllDocuments(text, options);
    for (const document of documents) {
      const [error] = document.errors;
      const mistake = error ? { offset: error.pos[0], why: error.message } : badNameIn(document);
      if (mistake !== null) return mistake;
    }
    if (!needsCollection || documents.some(({ contents }) => isCollection(contents))) return null;
    return { offset: 0, why: "expected a mapping or a list, as in the present value" };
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
