/** The licenses of the packages that are built into the program, which must go with it. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { builtInPackages, nameAt } from "./built-in.ts";

const ROOT = join(import.meta.dirname, "..", "..");

export function packageLicenses(): string {
  return builtInPackages()
    .filter(([path]) => existsSync(join(ROOT, path)))
    .map(([path, { version, license }]) => {
      return `=== ${nameAt(path)} ${version}: ${license}\n\n${textIn(join(ROOT, path))}`;
    })
    .join("\n");
}

function textIn(folder: string): string {
  const file = readdirSync(folder).find((name) => /^licen[cs]e/i.test(name));
  return file === undefined ? "" : `${readFileSync(join(folder, file), "utf8").trim()}\n`;
}
