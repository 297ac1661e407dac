/** "Trusted CAs of clients" in docs/SECURITY.md holds for the client and for the commands. */
import { execFile } from "node:child_process";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { sectionOf, textOf } from "../docs/manual.ts";
import { Certificates } from "../support/certificates.ts";
import { temporaryDirectory } from "../support/cluster.ts";
import { cleanEnv, NodeProcess, PROGRAM } from "../support/node-process.ts";
import { freePorts } from "../support/ports.ts";

type Variables = Readonly<Record<string, string>>;

/** It reads the variables of the commands, so that both callers get the same environment. */
const CLIENT_PROGRAM = `
  import { readFileSync } from "node:fs";
  import { QuorateClient } from "${new URL("../../src/client/index.ts", import.meta.url).href}";

  const { QUORATE_ENDPOINTS, QUORATE_CACERT, QUORATE_CERT, QUORATE_CERT_KEY } = process.env;
  const read = (file) => file && readFileSync(file, "utf8");
  const client = new QuorateClient({
    endpoints: [QUORATE_ENDPOINTS],
    timeoutMs: 30_000,
    ca: read(QUORATE_CACERT),
    cert: read(QUORATE_CERT),
    key: read(QUORATE_CERT_KEY),
  });
  await client.put("k", "v");
`;
const CALLERS = {
  "the client": ["--input-type=module", "--eval", CLIENT_PROGRAM],
  "a command": [PROGRAM, "put", "k", "v"],
};
const TRUSTED = "trusted";
const UNTRUSTED = expect.stringContaining("signed by an untrusted CA");

const folder = temporaryDirectory();
const [own, other] = [join(folder, "own"), join(folder, "other")];
const CA = join(own, "ca.crt");
/** A test must not change the machine's store, so `SSL_CERT_FILE` names another. */
const IN_SYSTEM_STORE = { SSL_CERT_FILE: CA };
const WAYS: Readonly<Record<string, Variables>> = {
  NODE_EXTRA_CA_CERTS: { NODE_EXTRA_CA_CERTS: CA },
  NODE_USE_SYSTEM_CA: { ...IN_SYSTEM_STORE, NODE_USE_SYSTEM_CA: "1" },
};

let node: NodeProcess;
let endpoint: string;

beforeAll(async () => {
  const certificates = await Certificates.make(own, []);
  await certificates.node("n1", ["127.0.0.1"]);
  await Certificates.make(other, []);
  const [clientPort, peerPort] = await freePorts(2);
  endpoint = `https://127.0.0.1:${clientPort}`;
  node = new NodeProcess(["serve", "--log-format", "json"], {
    env: {
      QUORATE_DATA_DIR: join(folder, "data"),
      QUORATE_CLIENT_LISTEN: `127.0.0.1:${clientPort}`,
      QUORATE_PEER_LISTEN: `127.0.0.1:${peerPort}`,
      QUORATE_CERT_FILE: join(own, "n1.crt"),
      QUORATE_KEY_FILE: join(own, "n1.key"),
      QUORATE_TRUSTED_CA_FILE: CA,
    },
  });
  await node.waitForLog(/ready/);
});

afterAll(async () => {
  await node.kill();
  rmSync(folder, { recursive: true });
});

test("the manual names the variables that are tested here", () => {
  const section = sectionOf(textOf("docs/SECURITY.md"), "Trusted CAs of clients");
  const named = new Set(section.match(/\b(NODE|SSL)_[A-Z_]+/g));
  expect(named).toEqual(new Set(Object.values(WAYS).flatMap((way) => Object.keys(way))));
});

describe.each(Object.entries(CALLERS))("%s", (_caller, args) => {
  /** Returns TRUSTED, or the error output. */
  function connect(variables: Variables): Promise<string> {
    const env = { ...cleanEnv(), NODE_USE_SYSTEM_CA: undefined, QUORATE_ENDPOINTS: endpoint };
    return promisify(execFile)(process.execPath, args, { env: { ...env, ...variables } }).then(
      () => TRUSTED,
      ({ stderr }: { readonly stderr: string }) => stderr,
    );
  }

  test("does not trust the system's CAs by default", async () => {
    expect(await connect(IN_SYSTEM_STORE)).toEqual(UNTRUSTED);
  });

  // Other systems have their own stores, and ignore `SSL_CERT_FILE`.
  describe.runIf(process.platform === "linux").each(Object.entries(WAYS))("with %s", (_, way) => {
    test("trusts the added CA, also when it presents a certificate", async () => {
      const alice = join(own, "alice");
      const certificate = { QUORATE_CERT: `${alice}.crt`, QUORATE_CERT_KEY: `${alice}.key` };
      expect(await connect(way)).toBe(TRUSTED);
      expect(await connect({ ...way, ...certificate })).toBe(TRUSTED);
    });

    test("trusts only the given CA if there is one", async () => {
      expect(await connect({ ...way, QUORATE_CACERT: join(other, "ca.crt") })).toEqual(UNTRUSTED);
    });
  });
});
