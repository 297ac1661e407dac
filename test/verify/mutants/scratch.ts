/** A copy of the sources in which bugs can be planted. */
import { execFileSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { filesOf, type Mutation, mutate } from "./mutation.ts";

/** Lists the files that git does not ignore, because a test may read any of them. */
function projectFiles(root: string): string[] {
  const args = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
  const files = execFileSync("git", args, { cwd: root, encoding: "utf8" }).split("\0");
  return files.filter((file) => file !== "" && existsSync(join(root, file)));
}

export class Scratch {
  readonly path: string;

  /** Copies the project at `root` into a temporary directory. */
  constructor(root: string) {
    this.path = mkdtempSync(join(tmpdir(), "quorate-mutants-"));
    for (const file of projectFiles(root)) cpSync(join(root, file), join(this.path, file));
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
