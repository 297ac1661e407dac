/**
 * Reads YAML as Go's parser does, which etcd and Kubernetes use. The `yaml` package follows the
 * stricter YAML 1.2. The console shares this file.
 */
import {
  Composer,
  CST,
  type Document,
  isNode,
  Lexer,
  type Node,
  Parser,
  Scalar,
  type ScalarTag,
  visit,
  YAMLWarning,
} from "yaml";

export interface YamlMistake {
  readonly offset: number;
  readonly why: string;
}

/** The code of the warning that `toJS` adds to a document if a merge replaces a value. */
export const REPLACED_BY_MERGE = "DUPLICATE_KEY";

/** The private members of the package's lexer that `GoLexer` needs. */
const OpenLexer = Lexer as unknown as new () => Pick<Lexer, "lex"> & {
  /** The least indentation of a line that continues the current value. */
  indentNext: number;
  parseNext(state: string): Generator<string, string | null>;
  parseQuotedScalar(): Generator<string, string | null>;
};

/** Takes any indentation inside brackets and quotes. The package has no option for that. */
class GoLexer extends OpenLexer {
  override parseNext(state: string): Generator<string, string | null> {
    const step = super.parseNext(state);
    return state === "flow" ? this.#unindented(step) : step;
  }

  override parseQuotedScalar(): Generator<string, string | null> {
    return this.#unindented(super.parseQuotedScalar());
  }

  *#unindented(step: Generator<string, string | null>): Generator<string, string | null> {
    const { indentNext } = this;
    this.indentNext = 0;
    const next = yield* step;
    this.indentNext = indentNext;
    return next;
  }
}

/** In Go, `<<` replaces the keys before it. Of a list of mappings, the first wins. */
const MERGE: ScalarTag = {
  tag: "tag:yaml.org,2002:merge",
  default: "key",
  test: /^<<$/,
  resolve() {
    const key = new Scalar(Symbol("<<"));
    key.addToJSMap = (context, map, value) => {
      const sources: unknown[] = [isNode(value) ? value.toJSON(null, context) : null].flat();
      if (!sources.every((source) => source instanceof Object && !Array.isArray(source))) {
        throw new Error('"<<" needs a mapping or a list of mappings');
      }
      const merged: Record<string, unknown> = Object.assign({}, ...sources.toReversed());
      const [start = 0, end = 0] = key.range ?? [];
      for (const [name, earlier] of Object.entries(map)) {
        if (!Object.hasOwn(merged, name)) continue;
        if (JSON.stringify(merged[name]) === JSON.stringify(earlier)) continue;
        context?.doc.warnings.push(new YAMLWarning([start, end], REPLACED_BY_MERGE, name));
      }
      Object.assign(map, merged);
    };
    return key;
  },
};

/** All scalars but null stay text, so that a name such as `no` or `010` is not converted. */
export function yamlDocuments(text: string): Document.Parsed[] {
  const composer = new Composer({
    schema: "failsafe",
    customTags: ["null", MERGE],
    merge: false,
    // The package's check for duplicate keys takes quadratic time.
    uniqueKeys: false,
    keepSourceTokens: true,
    logLevel: "silent",
  });
  return [...composer.compose(tokensOf(text))];
}

function* tokensOf(text: string): Generator<CST.Token> {
  const parser = new Parser();
  let previous = "";
  for (const lexeme of new GoLexer().lex(text)) {
    const isQuoted = lexeme.startsWith('"') && previous !== CST.SCALAR;
    // Only Go has the escape \'.
    const known = isQuoted ? lexeme.replace(/\\(')|\\./gs, (all, quote) => quote ?? all) : lexeme;
    yield* parser.next(known);
    parser.offset += lexeme.length - known.length;
    previous = lexeme;
  }
  yield* parser.end();
}

/** The first syntax error of a document. Go needs no space before a comment. */
export function syntaxMistake(document: Document): YamlMistake | null {
  const error = document.errors.find(({ message }) => !message.startsWith("Comments must be sep"));
  if (error === undefined) return null;
  const [offset] = error.pos;
  let mistake = { offset, why: error.message };
  visit(document, {
    Node(_, node) {
      const start = node.range?.[0] ?? offset;
      const opener = start < offset ? unclosedOpener(node, offset) : null;
      if (opener !== null) mistake = { offset: start, why: `this ${opener} is not closed` };
    },
  });
  return mistake;
}

/** An open bracket or quote takes in the following lines, so the parser fails far below it. */
function unclosedOpener({ srcToken: token, range }: Node, errorOffset: number): string | null {
  if (token?.type === "flow-collection") {
    const opener = token.start.source;
    return token.end[0]?.source === (opener === "[" ? "]" : "}") ? null : opener;
  }
  const isQuoted = token?.type === "single-quoted-scalar" || token?.type === "double-quoted-scalar";
  return isQuoted && token.source.includes("\n") && range?.[1] === errorOffset ? "quote" : null;
}
