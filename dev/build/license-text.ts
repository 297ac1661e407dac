/** Finds the license of an installed package. Some packages name a license without its text. */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";

export interface Notice {
  readonly name: string;
  /** An SPDX expression. */
  readonly license: string;
  readonly text: string;
}

interface Manifest {
  readonly name: string;
  readonly license?: string;
  readonly licenses?: readonly { readonly type: string }[];
  readonly author?: string | { readonly name: string };
}

const ROOT = join(import.meta.dirname, "..", "..");
const LICENSE_FILE = /^(?:mit-)?(?:licen[cs]e|copying)/i;
const APACHE_END = "END OF TERMS AND CONDITIONS";
/** For packages without a license file, the source file whose header has the notice. */
const HEADERS: Readonly<Record<string, readonly string[]>> = {
  "@bufbuild/protobuf": ["dist/esm/index.js", "dist/esm/wire/varint.js"],
  "@connectrpc/connect": ["dist/esm/index.js"],
  "@connectrpc/connect-node": ["dist/esm/index.js"],
};

/** Throws if there is no text for the package's license. */
export function noticeOf(folder: string): Notice {
  const read = (file: string) => readFileSync(join(folder, file), "utf8").trim();
  const manifest = JSON.parse(read("package.json")) as Manifest;
  const { name, license = manifest.licenses?.[0]?.type } = manifest;
  if (license === undefined) throw new Error(`${name} names no license`);
  const filesOf = (entry: string): string[] => {
    const path = join(folder, entry);
    const isFolder = LICENSE_FILE.test(entry) && statSync(path).isDirectory();
    return isFolder ? readdirSync(path).map((file) => join(entry, file)) : [entry];
  };
  const files = readdirSync(folder).flatMap(filesOf).toSorted();
  const own = files.filter((file) => LICENSE_FILE.test(file)).map(read);
  const texts = [
    ...(HEADERS[name] ?? []).map((file) => headerOf(read(file))),
    ...(own.length > 0 ? own : [standardText(license, manifest)]),
    ...files.filter((file) => /^notice/i.test(file)).map(read),
  ];
  return { name, license, text: texts.join("\n\n").replaceAll("\r\n", "\n") };
}

function headerOf(source: string): string {
  return (/^(?:\/\/.*\n)+/.exec(source)?.[0] ?? "").replace(/^\/\/ ?/gm, "").trim();
}

function standardText(license: string, { name, author }: Manifest): string {
  if (license === "MIT") {
    const holder = typeof author === "object" ? author.name : (author ?? `the authors of ${name}`);
    const terms = readFileSync(join(import.meta.dirname, "notices", "MIT.txt"), "utf8");
    return `Copyright (c) ${holder}\n\n${terms.trim()}`;
  }
  // The BSD license of protobuf is in one of its headers.
  if (license !== "Apache-2.0" && name !== "@bufbuild/protobuf") {
    throw new Error(`${name} has no license file, and there is no standard text for ${license}`);
  }
  const [terms = ""] = readFileSync(join(ROOT, "LICENSE"), "utf8").split(APACHE_END);
  return terms.trimStart() + APACHE_END;
}

/** Replaces each duplicate license text with a reference to the first package that has it. */
export function withoutRepeats(notices: readonly Notice[]): Notice[] {
  return notices.map((notice) => {
    const first = notices.find(({ text }) => text === notice.text) ?? notice;
    return first === notice ? notice : { ...notice, text: `See the license of ${first.name}.` };
  });
}
