/** Finds the first error in YAML. The console loads this module with its editor. */
import {
  type Document,
  isAlias,
  isCollection,
  isMap,
  isScalar,
  type Scalar,
  Schema,
  visit,
} from "yaml";
import { lineAt } from "../../lib/text.ts";
import { syntaxMistake, yamlDocuments, type YamlMistake } from "../../lib/yaml.ts";

const { tags: CORE_TAGS } = new Schema({ schema: "core" });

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

function firstMistake(text: string, needsCollection: boolean): YamlMistake | null {
  try {
    const documents = yamlDocuments(text);
    for (const document of documents) {
      const mistake = syntaxMistake(document) ?? badNameIn(document);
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
function badNameIn(document: Document): YamlMistake | null {
  const anchors = new Set<string | undefined>();
  let mistake: YamlMistake | null = null;
  visit(document, {
    Node(_, node) {
      anchors.add(node.anchor);
      if (isAlias(node) && !anchors.has(node.source)) {
        mistake ??= { offset: node.range?.[0] ?? 0, why: "this alias has no anchor before it" };
      }
      if (!isMap(node)) return;
      const keys = new Set<unknown>();
      for (const key of node.items.map((item) => item.key).filter(isScalar)) {
        const value = typedValue(key);
        if (keys.has(value))
          mistake ??= { offset: key.range?.[0] ?? 0, why: "this key is a duplicate" };
        keys.add(value);
      }
    },
  });
  return mistake;
}

/** The reader keeps scalars as text, but `200` is not the key `"200"`, and `True` is `true`. */
function typedValue({ value, type, tag }: Scalar): unknown {
  if (typeof value !== "string" || type !== "PLAIN" || tag !== undefined) return value;
  const found = CORE_TAGS.find(({ test }) => test?.test(value));
  if (found === undefined || found.collection !== undefined) return value;
  const typed = found.resolve(value, () => {}, { intAsBigInt: true });
  return isScalar(typed) ? typed.value : typed;
}
