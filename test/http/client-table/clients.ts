/**
 * Runs the HTTP clients of several languages, each with its defaults.
 *
 * Each program reads one request from each line of its input: `mode|method|url|file|header`. It
 * prints the status and the body in one line, or `error` and the reason. In the mode `lines`, it
 * prints each line of the body as it arrives, and then `end of stream`.
 */
import { type ChildProcessWithoutNullStreams, execFile, spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import { installPython, programIn } from "../../support/python.ts";
import { until } from "../../support/until.ts";

export interface Request {
  /** `chunked` sends the body without a length. `lines` reads the response as a stream. */
  readonly mode?: "whole" | "chunked" | "lines";
  readonly method?: string;
  readonly url: string;
  /** The file that has the JSON body. */
  readonly file?: string;
  /** One more header, as `Name: value`. */
  readonly header?: string;
}

/** Builds a program in `folder`. Returns its command, or null if its runtime is missing. */
type Prepare = (folder: string) => Promise<readonly string[] | null>;

/** Ends a test that hangs, before idle events of a watch can fill a client's buffer. */
const LINE_TIMEOUT_MS = 30_000;
const PYTHON_PACKAGES = { requests: "2.34.2", httpx: "0.29.0" };
const CACHE = join(import.meta.dirname, "..", "..", "..", "node_modules", ".cache");

const run = promisify(execFile);

function source(name: string): string {
  return join(import.meta.dirname, name);
}

function succeeds(program: string, ...args: string[]): Promise<boolean> {
  return run(program, args).then(
    () => true,
    () => false,
  );
}

/** The virtual environment is kept, because installing it takes longer than the tests. */
async function python(library: keyof typeof PYTHON_PACKAGES): Promise<string[] | null> {
  const version = PYTHON_PACKAGES[library];
  const folder = join(CACHE, `${library}-${version}`);
  const program = programIn(folder, "python");
  const isInstalled =
    (await succeeds(program, "-c", `import ${library}`)) ||
    (await installPython(folder, `${library}==${version}`)) === null;
  return isInstalled ? [program, source("python.py"), library] : null;
}

export const CLIENTS: Readonly<Record<string, Prepare>> = {
  async curl() {
    const hasJsonOption = await succeeds("curl", "--json", "{}", "--version");
    return hasJsonOption ? ["bash", source("curl.sh")] : null;
  },
  fetch: async () => [process.execPath, source("fetch.ts")],
  requests: () => python("requests"),
  httpx: () => python("httpx"),
  async "net/http"(folder) {
    if (!(await succeeds("go", "version"))) return null;
    await run("go", ["build", "-o", join(folder, "main"), source("main.go")]);
    return [join(folder, "main")];
  },
  async HttpClient(folder) {
    if (!(await succeeds("javac", "--version"))) return null;
    await run("javac", ["-d", folder, source("Main.java")]);
    return ["java", "-cp", folder, "Main"];
  },
};

/** A running program. It sends its requests one after the other, and reuses its connections. */
export class Client {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #lines: string[] = [];
  #errors = "";

  constructor([program, ...args]: readonly string[]) {
    const env = { ...process.env, no_proxy: "127.0.0.1" };
    this.#child = spawn(program, args, { env });
    this.#child.stderr.on("data", (chunk) => (this.#errors += chunk));
    createInterface(this.#child.stdout).on("line", (line) => this.#lines.push(line));
  }

  send({ mode = "whole", method = "GET", url, file = "", header = "" }: Request): void {
    this.#child.stdin.write(`${[mode, method, url, file, header].join("|")}\n`);
  }

  nextLine(): Promise<string> {
    const take = () => {
      if (this.#child.exitCode !== null) throw new Error(`the client has ended: ${this.#errors}`);
      return this.#lines.shift() ?? null;
    };
    return until("the client prints a line", take, LINE_TIMEOUT_MS);
  }

  /** Skips all lines before the first that contains `text`. */
  async skipTo(text: string): Promise<void> {
    for (let line = ""; !line.includes(text); ) {
      line = await this.nextLine();
      if (line.startsWith("error ")) throw new Error(line);
    }
  }

  /** Sends a request, and returns the line with its response. */
  ask(request: Request): Promise<string> {
    this.send(request);
    return this.nextLine();
  }

  stop(): void {
    this.#child.kill("SIGKILL");
  }
}
