/** Clients that openapi-generator builds from `/openapi.json` work against a real node. */
import { execFile, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, rmSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { delimiter, join } from "node:path";
import { buffer } from "node:stream/consumers";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { blocksOf, textOf } from "../docs/manual.ts";
import { call } from "../support/client.ts";
import { Cluster, temporaryDirectory } from "../support/cluster.ts";
import { cleanEnv, PROGRAM } from "../support/node-process.ts";
import { freePorts } from "../support/ports.ts";
import { installPython, programIn } from "../support/python.ts";
import { until } from "../support/until.ts";

const SOURCES = join(import.meta.dirname, "generated-clients");
/** Needs more than 32 bits with a sign. */
const QUOTA = 2 ** 31 + 1;
const COPY_DEPENDENCIES =
  "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies";
const folder = temporaryDirectory();

async function run([program = "", ...args]: readonly string[], cwd = folder): Promise<string> {
  const options = { cwd, env: cleanEnv(), maxBuffer: 2 ** 26 };
  const { stdout } = await promisify(execFile)(program, args, options).catch((error) => {
    // Maven reports its errors on standard output.
    throw new Error(`${error.message}${error.stdout?.slice(-4_000)}`);
  });
  return stdout;
}

interface Language {
  readonly name: string;
  /** The program that builds the client. The generator itself needs Python and Java. */
  readonly tool: string;
  /** Builds the test program with the generated client, and returns its command. */
  build(client: string): Promise<readonly string[]>;
}

const LANGUAGES: readonly Language[] = [
  {
    name: "go",
    tool: "go",
    async build(client) {
      cpSync(join(SOURCES, "program.go"), join(client, "program", "main.go"));
      await run(["go", "build", "-buildvcs=false", "-o", "main", "./program"], client);
      return [join(client, "main")];
    },
  },
  {
    name: "python",
    tool: "python3",
    async build(client) {
      cpSync(join(SOURCES, "program.py"), join(client, "program.py"));
      return [programIn(folder, "python"), join(client, "program.py")];
    },
  },
  {
    name: "java",
    tool: "mvn",
    async build(client) {
      await run(["mvn", "-q", "compile", COPY_DEPENDENCIES, "-DincludeScope=runtime"], client);
      const paths = ["classes", "dependency/*"].map((path) => join(client, "target", path));
      return ["java", "-cp", paths.join(delimiter), join(SOURCES, "Program.java")];
    },
  },
];

function expectedLines(code: string): string[] {
  return [
    "ttl in a body true",
    "ttl in a query true",
    `error 409 ${code}`,
    "bytes base64 /wD+ ff00fe",
    "transaction true 2",
    "list app/a app/b",
    "batch 4 true",
    "lease 1",
    "lock true",
    "quota 10",
    `status leader ${QUOTA}`,
    "overview healthy",
  ];
}

async function startNode() {
  const cluster = await Cluster.start({ size: 1, settings: { "quota-bytes": QUOTA } });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const { url } = await cluster.leader();
  const hasQuota = async () => (await call(`${url}/v1/status`)).body.space.quota !== null;
  await until("the leader has logged the quota", hasQuota);
  return { url, backup: join(cluster.folder, "downloaded.backup") };
}

/** Starts a proxy that adds a field to every object of a response, and changes error codes. */
async function asLaterRelease(url: string): Promise<string> {
  const extend = (name: string, value: unknown) => {
    if (name === "code") return "A_NEW_CODE";
    const isObject = typeof value === "object" && value !== null && !Array.isArray(value);
    return isObject ? { ...value, a_new_field: 1 } : value;
  };
  const forward = async (request: IncomingMessage, response: ServerResponse) => {
    const body = await buffer(request);
    const reply = await fetch(`${url}${request.url}`, {
      method: request.method ?? "GET",
      ...(body.length > 0 && { body, headers: { "content-type": "application/json" } }),
    });
    const type = reply.headers.get("content-type") ?? "";
    const bytes = Buffer.from(await reply.arrayBuffer());
    response.writeHead(reply.status, { "content-type": type });
    const isJson = type.includes("json");
    response.end(isJson ? JSON.stringify(JSON.parse(bytes.toString(), extend)) : bytes);
  };
  const server = createServer((request, response) => void forward(request, response));
  const [port] = await freePorts(1);
  await once(server.listen(port, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${port}`;
}

const isInstalled = (tool: string) => spawnSync(tool, ["--help"]).error === undefined;
const generatorMissing = await installPython(folder, "-r", join(SOURCES, "requirements.txt"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

for (const language of LANGUAGES) {
  const { name, tool } = language;
  const canRun = generatorMissing === null && [tool, "java"].every(isInstalled);

  describe.skipIf(!canRun)(`the generated ${name} client`, () => {
    let command: readonly string[];
    const linesOf = async (url: string, backup: string) =>
      (await run([...command, url, backup])).replaceAll("True", "true").trim().split("\n");

    beforeAll(async () => {
      await using cluster = await Cluster.start({ size: 1 });
      const document = `${(await cluster.leader()).url}/openapi.json`;
      const generate = [programIn(folder, "openapi-generator-cli"), "generate", "-i", document];
      await run([...generate, "-g", name, "-o", name, "--package-name", "quorate"]);
      command = await language.build(join(folder, name));
    }, 1_200_000);

    test("writes, reads, locks and downloads an intact backup", async () => {
      const { url, backup } = await startNode();
      expect(await linesOf(url, backup)).toEqual(expectedLines("VERSION_MISMATCH"));
      await run([process.execPath, PROGRAM, "inspect", backup]);
    });

    test("accepts new fields and error codes", async () => {
      const { url, backup } = await startNode();
      expect(await linesOf(await asLaterRelease(url), backup)).toEqual(expectedLines("A_NEW_CODE"));
    });

    if (name === "python") {
      test("runs the example of the manual", async () => {
        const { url } = await startNode();
        const [example] = blocksOf(textOf("docs/API.md"), "python");
        const program = example.replace("http://127.0.0.1:4001", url);
        const python = programIn(folder, "python");
        expect(await run([python, "-c", program], join(folder, name))).toBe("blue\n");
      });
    }
  });
}
