/** A copy of the sources in which bugs can be planted. */
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { filesOf, type Mutation, mutate } from "./mutation.ts";

/** The files that tests need, including the docs. node_modules is linked instead. */
const COPIED = [
  "src",
  "test",
  "bench",
  "dev",
  "docs",
  "deploy",
  "examples",
  "package.json",
  "tsconfig.json",
  "vitest.config.ts",
];

export class Scratch {
  readonly path: string;

  /** Copies the project at `root` into a temporary directory. */
  constructor(root: string) {
    this.path = mkdtempSync(join(tmpdir(), "quorate-mutants-"));
    for (const name of COPIED) {
      cpSync(join(root, name), join(this.path, name), { recursive: true });
    }
    symlinkSync(join(root, "node_modules"), join(this.path, "node_modules"));
  }

  /** Applies the mutant, runs `work`, and restores the files. */
  async with<T>(mutation: Mutation, work: () => Promise<T>): Promise<T> {
    const sound = filesOf(mutation).map((file) => {
      // Read from the copy, because the project may have changed since it was copied.
      const path = join(this.path, file);
      return { file, path, text: readFileSync(path, "utf8") };
    });
    try {
      for (const { file, path, text } of sound) writeFileSync(path, mutate(mutation, file, text));
      return await work();
    } finally {
      for (const { path, text } of sound) writeFileSync(path, text);
    }
  }

  remove(): void {
    rmSync(this.path, { recursive: true, force: true });
  }
}
