/** All commands connect alike, whether they use the HTTP API, the etcd gateway or gRPC. */
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { CA, certify, forHost } from "../support/certificate-chains.ts";
import { Cluster, temporaryDirectory } from "../support/cluster.ts";
import { eventually, until } from "../support/until.ts";
import { CliFixture, UNREACHABLE_URL } from "./fixture.ts";
import { CliProcess, quorate } from "./run.ts";

const folder = temporaryDirectory();

function file(name: string, content: string): string {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

const root = await certify("root", null, [CA]);
const issuing = await certify("issuing", root, [CA]);
const node = await certify("n1", issuing, [forHost("localhost")]);
const ann = await certify("ann", issuing, []);
const AUTHORITIES = {
  root: file("root.crt", root.pem),
  intermediate: file("issuing.crt", issuing.pem),
  other: file("other.crt", (await certify("other", null, [CA])).pem),
};
const CERT = file("ann.crt", ann.cert);
const KEY = file("ann.key", ann.key);

let secure: Cluster;
/** A node without TLS, which is the target of imports. */
let plain: CliFixture;
let url: string;

/** The flags that name a server. `import etcd` has the prefix `--from-` for its source. */
function flagsFor(endpoint: string, ca: string, prefix = "--"): string[] {
  const server = prefix === "--" ? "--endpoints" : "--from";
  return [server, endpoint, `${prefix}cacert`, ca, `${prefix}cert`, CERT, `${prefix}key`, KEY];
}

const COMMANDS: Readonly<Record<string, (endpoint: string, ca: string) => string[]>> = {
  get: (endpoint, ca) => ["get", "app/servers/1", ...flagsFor(endpoint, ca)],
  export: (endpoint, ca) => ["export", ...flagsFor(endpoint, ca)],
  pull: (endpoint, ca) => ["pull", "app/", join(folder, "pulled"), ...flagsFor(endpoint, ca)],
  "import etcd": (endpoint, ca) => {
    const target = ["--endpoints", plain.endpoints];
    return ["import", "etcd", ...flagsFor(endpoint, ca, "--from-"), ...target];
  },
};

/** Writes a key whose name could be that of a lock, so that `pull` asks the gateway about it. */
async function setServer(number: number): Promise<void> {
  const args = ["set", `app/servers/${number}`, "up", "--ttl", "1h"];
  expect(await quorate([...args, ...flagsFor(url, AUTHORITIES.root)])).toMatchObject({ code: 0 });
}

beforeAll(async () => {
  const settings = {
    "cert-file": file("n1.crt", node.cert),
    "key-file": file("n1.key", node.key),
    "trusted-ca-file": AUTHORITIES.root,
  };
  secure = await Cluster.start({ size: 1, settings, stopped: true });
  const { lines } = secure.member("n1").start();
  url = secure.member("n1").url.replace("http://127.0.0.1", "https://localhost");
  plain = await CliFixture.start();
  await eventually(() => expect(JSON.stringify(lines)).toContain("ready to serve"));
  await setServer(1);
});

afterAll(async () => {
  await secure?.[Symbol.asyncDispose]();
  await plain?.end();
  rmSync(folder, { recursive: true, force: true });
});

describe.for(Object.keys(COMMANDS))("%s", (name) => {
  test.for(["root", "intermediate"])("trusts the %s CA", async (authority) => {
    const result = await quorate(COMMANDS[name](url, AUTHORITIES[authority]));
    expect(result, result.stderr).toMatchObject({ code: 0 });
  });

  async function errorOf(endpoint: string, ca = AUTHORITIES.root): Promise<string> {
    const { code, stderr } = await quorate([...COMMANDS[name](endpoint, ca), "--timeout", "3s"]);
    expect(code, stderr).toBe(3);
    return stderr;
  }

  test("names the cause of a failed connection", async () => {
    const errors = await Promise.all([
      errorOf(url, AUTHORITIES.other),
      errorOf(url.replace("localhost", "127.0.0.1")),
      errorOf(plain.endpoints.replace("http:", "https:")),
      errorOf(UNREACHABLE_URL),
    ]);
    expect(errors).toEqual([
      expect.stringMatching(/certificate was signed by an untrusted CA.*cacert/),
      expect.stringContaining("certificate is not valid for 127.0.0.1"),
      expect.stringContaining("does not use TLS"),
      expect.stringContaining("ECONNREFUSED"),
    ]);
  });
});

test("pull --watch trusts the intermediate CA when a key could be that of a lock", async () => {
  const pulled = join(folder, "watched");
  const flags = flagsFor(url, AUTHORITIES.intermediate);
  const running = new CliProcess(["pull", "app/", pulled, "--watch", ...flags]);
  onTestFinished(() => running.kill());
  await setServer(2);
  const isDone = () => existsSync(join(pulled, "servers", "2")) || running.stderr !== "";
  await until("the file is pulled", isDone);
  expect(running.stderr).toBe("");
});
