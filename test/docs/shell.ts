/** One Bash process, which keeps its variables, aliases and jobs as a reader's terminal does. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { until } from "../support/until.ts";

const PROMPT = /\nexit code (\d+)\n$/;

export class Shell {
  readonly #bash;
  readonly #exited;
  #output = "";

  constructor(cwd, env) {
    this.#bash = spawn("bash", [], { cwd, env, detached: true });
    this.#exited = once(this.#bash, "exit");
    this.#bash.stdout.setEncoding("utf8").on("data", (text) => {
      this.#output += text;
    });
    this.#bash.stdin.write("exec 2>&1; set -m; shopt -s expand_aliases\n");
  }

  /** Returns the exit code, and standard output and standard error combined. */
  async type(command) {
    this.#output = "";
    const quoted = `'${command.replaceAll("'", "'\\''")}'`;
    this.#bash.stdin.write(`eval ${quoted} </dev/null; printf '\\nexit code %d\\n' $?\n`);
    await until(`${command} ends`, () => PROMPT.test(this.#output), 120_000);
    const [output, code] = this.#output.split(PROMPT);
    return { output: output.trim(), code: Number(code) };
  }

  /** Presses Ctrl-C for the background job, if there is one, and waits for its end. */
  async interruptJob() {
    await this.type("kill -INT %% && wait");
  }

  async [Symbol.asyncDispose]() {
    await this.interruptJob();
    this.#bash.stdin.end();
    await this.#exited;
  }
}
