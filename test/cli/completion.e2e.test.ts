/** Tab completion in real shells, and the manual page. */
import { execFileSync, spawnSync } from "node:child_process";
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { sampled } from "../support/sized.ts";
import { PROGRAM, quorate } from "./run.ts";

const folder = mkdtempSync(join(tmpdir(), "quorate-completion-"));
writeFileSync(join(folder, "quorate"), `#!/bin/sh\nexec "${process.execPath}" "${PROGRAM}" "$@"\n`);
chmodSync(join(folder, "quorate"), 0o755);
writeFileSync(join(folder, "some.backup"), "");
afterAll(() => rmSync(folder, { recursive: true }));

/** For each shell, a script that prints the completions of the command line in `$line`. */
const SHELLS = {
  bash: `source <(quorate completion bash)
    COMP_WORDS=($line) COMP_CWORD=$((\${#COMP_WORDS[@]} - 1))
    _quorate; printf '%s\\n' "\${COMPREPLY[@]}"`,
  zsh: `compdef() { }; _files() { print -l *.backup }; _describe() { print -rl -- "\${(@P)2}" }
    source <(quorate completion zsh)
    words=(\${=line}) CURRENT=$#words
    _quorate`,
  fish: `quorate completion fish | source
    complete -C "$line"`,
} as const;

const shells = Object.entries(SHELLS).map(([shell, script]) => {
  const isMissing = spawnSync(shell, ["-c", "true"]).status !== 0;
  return { shell, script, isMissing };
});

const LINES = [
  ["quorate lea", ["leader", "lease"]],
  ["quorate put --ttl --if --if", ["--if-revision", "--if-version"]],
  ["quorate get a --consistency l", ["lease", "linearizable"]],
] as const;

for (const [at, { shell, script, isMissing }] of shells.entries()) {
  test.skipIf(isMissing)(`${shell} completes commands, options and their values`, () => {
    const env = { ...process.env, PATH: [folder, process.env["PATH"]].join(delimiter) };
    const offered = (line: string) => {
      const options = { cwd: folder, env: { ...env, line }, encoding: "utf8" } as const;
      const lines = execFileSync(shell, ["-c", script], options).trim().split("\n");
      return lines.map((each) => each.replace(/[\t:].*/, "")).sort();
    };
    expect(offered("quorate lease re")).toEqual(["renew", "revoke"]);
    // Bash falls back to file names itself, so the script returns no completions.
    expect(offered("quorate restore some")).toEqual([shell === "bash" ? "" : "some.backup"]);
    for (const [line, words] of sampled(LINES, LINES.length, at)) {
      expect(offered(line)).toEqual(words);
    }
  });
}

test("the manual page has the help of every command", async () => {
  const { code, stdout } = await quorate(["man"]);
  expect(code).toBe(0);
  const plain = stdout.replaceAll("\\-", "-");
  const sections = [...plain.matchAll(/^\.SS (.*)$/gm)].map(([, usage]) => usage);
  expect(sections).toContain("quorate put|set [options] <key> <value>");
  expect(sections).toContain("quorate lease grant [options] <ttl>");
  expect(plain).toContain(".B --if-version <n>\nonly if the key has this version");
  // Common options are listed only once.
  expect(plain.match(/^\.B .*--endpoints/gm)).toHaveLength(1);
  const man = ["--warnings", "--local-file", "-"];
  const { status, stderr } = spawnSync("man", man, { input: stdout, encoding: "utf8" });
  if (status !== null) expect(stderr).toBe("");
});
