/** Project conventions that the compiler, the linter and the boundary checker cannot express. */
import { existsSync, globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { transitiveImports } from "./support/import-graph.ts";

interface Source {
  readonly path: string;
  readonly text: string;
  /** The text without comments and string contents, on the same lines. */
  readonly code: string;
}

interface Ban {
  readonly word: RegExp;
  readonly why: string;
}

const root = join(import.meta.dirname, "..");
const folders = ["src", "test", "bench", "dev", "examples"];
const isGenerated = (path: string) => path.endsWith("_pb.ts");
const sources = folders
  .flatMap((folder) => filesIn(folder))
  .filter((path) => !isGenerated(path))
  .map(load);
const inSrc = sources.filter((source) => source.path.startsWith("src/"));
const inKv = sources.filter((source) => source.path.startsWith("src/core/kv/"));
const inTests = sources.filter((source) => source.path.startsWith("test/"));

const bannedInSrc: readonly Ban[] = [
  { word: /\bas any\b/, why: "say what it is" },
  { word: /\blocaleCompare\b/, why: "order by bytes, not by locale" },
];
const bannedInKv: readonly Ban[] = [
  { word: /\bObject\.(keys|values|entries)\(/, why: "object-key order: use a Map" },
  { word: /\bfor \(const \w+ in /, why: "object-key order: use a Map" },
];

const bannedInTests: readonly Ban[] = [
  {
    word: /\bvi\.waitFor\b/,
    why: "wait by `eventually`: a second is not enough on a busy machine",
  },
];

function filesIn(folder: string, pattern = /\.(ts|js)$/): string[] {
  const paths = globSync(`${folder}/**`, { cwd: root, exclude: ["**/node_modules"] });
  return paths.filter((path) => pattern.test(path));
}

function textOf(path: string): string {
  return readFileSync(join(root, path), "utf8");
}

function load(path: string): Source {
  const text = textOf(path);
  return { path, text, code: blankOut(text) };
}

/** Blanks comments and quoted strings. Template literals stay, as they can contain code. */
function blankOut(text: string): string {
  const tokens =
    /(`(?:\\[^]|[^`\\])*`)|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|\/\/[^\n]*|\/\*[^]*?\*\//g;
  return text.replace(tokens, (token, template?: string) => {
    return template ?? token.replace(/[^\n]/g, " ");
  });
}

/** Every line that matches, as `path:line: why`. */
function matches(among: readonly Source[], field: "text" | "code", ban: Ban): string[] {
  return among.flatMap((source) =>
    source[field]
      .split("\n")
      .flatMap((line, at) => (ban.word.test(line) ? [`${source.path}:${at + 1}: ${ban.why}`] : [])),
  );
}

function violations(among: readonly Source[], bans: readonly Ban[]): string[] {
  return bans.flatMap((ban) => matches(among, "code", ban));
}

function lineCount(text: string): number {
  return text.trimEnd().split("\n").length;
}

describe("every file", () => {
  test("has at most 100 columns, except an import that the formatter cannot wrap", () => {
    expect(
      matches(sources, "text", { word: /^(?!import \{ \w+ \} from ).{101,}$/u, why: "too long" }),
    ).toEqual([]);
  });

  test("has at most 500 lines, or 600 outside src", () => {
    const limit = (path: string) => (path.startsWith("src/") ? 500 : 600);
    const tooLong = sources.filter(({ path, text }) => lineCount(text) > limit(path));
    expect(tooLong.map(({ path }) => path)).toEqual([]);
  });

  test("starts with a doc comment", () => {
    const bare = sources.filter(({ text }) => !/^(#![^\n]*\n)?\/\*\*/.test(text));
    expect(bare.map(({ path }) => path)).toEqual([]);
  });

  test("has no reminder comments, suppressed type errors or focused tests", () => {
    const reminder = { word: /\b(TO{1}DO|FIX{1}ME)\b/, why: "finish it or leave it out" };
    const ignored = { word: /@ts-(ignore|nocheck)/, why: "mend the type" };
    const focused = { word: /\.only\(/, why: "the other tests would not run" };
    const found = [
      ...matches(sources, "text", reminder),
      ...matches(inSrc, "text", ignored),
      ...matches(sources, "code", focused),
    ];
    expect(found).toEqual([]);
  });
});

test("src uses no banned words", () => {
  expect(violations(inSrc, bannedInSrc)).toEqual([]);
});

test("another file names every function, class and constant that src exports", () => {
  const words = sources.flatMap(({ text }) => [...new Set(text.match(/\w+/g))]);
  const mentions = Map.groupBy(words, (word) => word);
  const unused = inSrc.flatMap(({ path, text }) => {
    const names = text.match(/(?<=^export (async )?(function\*?|class|const) )\w+/gm) ?? [];
    return names
      .filter((name) => mentions.get(name)?.length === 1)
      .map((name) => `${path}: ${name}`);
  });
  expect(unused).toEqual([]);
});

test("code for Node.js avoids AbortSignal.any, which leaks on version 22", () => {
  const forNode = inSrc.filter(({ path }) => path.endsWith(".ts"));
  const ban = { word: /\bAbortSignal\.any\b/, why: "use LinkedController" };
  expect(violations(forNode, [ban])).toEqual([]);
});

test("make run and make test avoid `using`, which Node.js 22 cannot parse", () => {
  const isEntry = (path: string) =>
    /(?<!\.slow|\.e2e|\.full)\.test\.ts$|^(src|dev\/local-cluster)\/.*\.ts$/.test(path);
  const entries = sources.map(({ path }) => path).filter(isEntry);
  const reached = new Set(entries.flatMap((path) => [...transitiveImports(root, path)]));
  const loaded = sources.filter(({ path }) => reached.has(path));
  const ban = { word: /\busing \w+ = /, why: "use try and finally" };
  expect(matches(loaded, "code", ban)).toEqual([]);
});

test("the store does not depend on the order of object keys", () => {
  expect(violations(inKv, bannedInKv)).toEqual([]);
});

test("protocol code never exits the process", () => {
  const protocols = inSrc.filter(({ path }) =>
    /^src\/(etcd\/(?!files\/)|http\/(?!console\/)|net\/)/.test(path),
  );
  const ban = { word: /\bprocess\.(exit|abort|kill)\b|\bfailStop\b/, why: "fail the request" };
  expect(violations(protocols, [ban])).toEqual([]);
});

test("tests wait with `eventually`, whose timeout suits a busy machine", () => {
  expect(violations(inTests, bannedInTests)).toEqual([]);
});

test("documents and comments name only files that exist", () => {
  const pages = ["docs", "test"].flatMap((folder) => filesIn(folder, /\.md$/));
  const documents = ["README.md", "CONTRIBUTING.md", ...pages].map((path) => ({
    path,
    text: textOf(path),
  }));
  const comments = sources.map(({ path, text }) => ({
    path,
    text: text.match(/^\s*(\/\/|\/?\*).*$/gm)?.join("\n") ?? "",
  }));
  const missing = [...documents, ...comments].flatMap(({ path, text }) => {
    const named = text.match(/(?<![\w./-])(src|test|bench|dev|docs)\/[\w./-]*\w(?![\w/-]*[*<])/g);
    const absent = named?.filter((name) => !existsSync(join(root, name)));
    return (absent ?? []).map((name) => `${path}: ${name}`);
  });
  expect(missing).toEqual([]);
});
