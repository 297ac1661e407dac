/** Common HTTP clients, and the manual's polling loop, against real nodes. */
import { execFile, spawn, spawnSync } from "node:child_process";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { blocksOf, sectionOf, textOf } from "../docs/manual.ts";
import { call, put } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";
import { eventually, until } from "../support/until.ts";

const env = { ...process.env, no_proxy: "127.0.0.1" };
/** curl must be 7.84 or later. */
function has(program: string): boolean {
  const { status, stdout } = spawnSync(program, ["--version"], { encoding: "utf8" });
  return status === 0 && !/^curl 7\.([1-7]\d|8[0-3])\./.test(stdout);
}
const PASSWORD = "sécret";
const TYPE = "--header=content-type: application/json";
const URLLIB = `
import sys, urllib.request as http
password, url, *body = sys.argv[1:]
passwords = http.HTTPPasswordMgrWithDefaultRealm()
passwords.add_password(None, url, "root", password)
data = body[0].encode() if body else None
request = http.Request(url, data, {"content-type": "application/json"})
print(http.build_opener(http.HTTPBasicAuthHandler(passwords)).open(request).read().decode(), end="")
`;

/** The arguments of each program. All send the password only after a challenge. */
const CLIENTS: Record<string, (password: string, url: string, body?: string) => string[]> = {
  curl: (password, url, body) => [
    "--fail",
    "--verbose",
    "--anyauth",
    "--user",
    `root:${password}`,
    url,
    ...(body ? ["--json", body] : []),
  ],
  wget: (password, url, body) => [
    "--output-document=-",
    "--user=root",
    `--password=${password}`,
    url,
    ...(body ? [TYPE, `--post-data=${body}`] : []),
  ],
  python3: (password, url, body) => ["-c", URLLIB, password, url, ...(body ? [body] : [])],
};

describe("with a password", () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await Cluster.start({ size: 1, settings: { "root-password": PASSWORD } });
  });
  afterAll(() => cluster[Symbol.asyncDispose]());

  test.for(Object.keys(CLIENTS))("%s logs in, writes, reads and polls", async (name, { skip }) => {
    skip(!has(name), `needs ${name}`);
    const { url } = cluster.member("n1");
    const run = (query: string, body?: string, password = PASSWORD) => {
      const args = CLIENTS[name](password, `${url}/v1/kv/${name}?${query}`, body);
      return promisify(execFile)(name, args, { env });
    };
    const { mod_revision: since, version } = JSON.parse((await run("", '{"value":"1"}')).stdout);
    expect(version).toBe(1);
    expect((await run("raw")).stdout).toBe("1");
    // To wget and urllib, a 304 is an error.
    const quiet = await run(`since=${since}&wait=10ms`).catch((error) => error);
    expect(quiet.stderr).toMatch(/304:? Not Modified/);
    const polling = run(`raw&since=${since}&wait=60s`);
    await run("", '{"value":"2"}');
    expect((await polling).stdout).toBe("2");
    await expect(run("raw", undefined, "wrong")).rejects.toThrow(/401:? Unauthorized/);
  });
});

test.skipIf(!has("curl"))(
  "the manual's loop follows a key through compactions and a failover",
  async () => {
    const cluster = await Cluster.start();
    onTestFinished(() => cluster[Symbol.asyncDispose]());
    const [first, ...others] = [await cluster.leader(), ...(await cluster.followers())];
    const [writer] = others;
    const urls = [first, ...others].map(({ url }) => url);
    const script = blocksOf(sectionOf(textOf("docs/API.md"), "Long polling"), "sh")[0]
      .replace(/http:\/\/127\.0\.0\.1:400(\d)/g, (_, number) => urls[number - 1])
      .replace("wait=30s", "wait=500ms");
    const loop = spawn("sh", ["-xc", script], { env: { ...env, TMPDIR: cluster.folder } });
    onTestFinished(() => void loop.kill("SIGKILL"));
    let [output, trace] = ["", ""];
    loop.stdout.on("data", (chunk) => (output += chunk));
    loop.stderr.on("data", (chunk) => (trace += chunk));

    const expected: string[] = [];
    const prints = (value: string) => {
      expected.push(JSON.stringify({ value }));
      // A compaction between two polls makes the loop print the same value again.
      const lines = () =>
        output
          .trim()
          .split("\n")
          .filter((line, at, all) => line !== all[at - 1]);
      return eventually(() => expect(lines()).toEqual(expected));
    };
    const compact = async () => {
      for (const value of ["1", "2", "3"]) await put(writer, "other", value);
      const { mod_revision: revision } = (await call(`${writer.url}/v1/kv/other`)).body;
      const request = { method: "POST", body: { revision } } as const;
      expect((await call(`${writer.url}/v1/admin/compact`, request)).status).toBe(200);
      return Number(revision);
    };
    const remove = () => call(`${writer.url}/keys/app/flag/`, { method: "DELETE" });

    await prints("");
    const compacted = await compact();
    await until("the loop has moved on", () => trace.includes(`&since=${compacted}`));
    await put(writer, "app/flag", "created");
    await prints("created");

    // While the loop is stopped, it loses its node, its key, and the history of the deletion.
    loop.kill("SIGSTOP");
    await first.kill();
    await until("a new leader has deleted the key", async () => (await remove()).status === 200);
    await compact();
    loop.kill("SIGCONT");
    await prints("");
    await put(writer, "app/flag", "again");
    await prints("again");
    await remove();
    await prints("");
  },
);
