/** Real proxies in front of a real node, with the examples in deploy/proxy. */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import { freePorts } from "../support/ports.ts";
import type { Lab } from "../service/lab.ts";
import { Site } from "./site.ts";
import { eventually } from "../support/until.ts";

const EXAMPLES = join(import.meta.dirname, "..", "..", "deploy", "proxy");

/** How to run each proxy in the foreground with a configuration file. */
const PROXIES = {
  nginx: {
    example: "nginx.conf",
    args: (file: string) => ["-e", "stderr", "-c", file],
    settings: (text: string, folder: string) => {
      const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => {
        return `${name}_temp_path ${folder}/${name};`;
      });
      const http = `access_log off; ${paths.join(" ")} ${text}`;
      const main = `daemon off; master_process off; error_log stderr crit; pid ${folder}/pid;`;
      return `${main} events {} http { ${http} }`;
    },
  },
  haproxy: {
    example: "haproxy.cfg",
    args: (file: string) => ["-db", "-f", file],
    settings: (text: string) => text,
  },
} as const;

type Name = keyof typeof PROXIES;

let site: Site;
let lab: Lab;
let port: number;
let folder: string;
const running: ChildProcess[] = [];
/** Simulates a node that crashes after it handles a request, but before it responds. */
const crashingNode = createServer((socket) => {
  socket.once("data", (request) => {
    const onward = connect(port, "127.0.0.1");
    onward.write(request);
    onward.once("data", () => {
      onward.destroy();
      socket.destroy();
    });
  });
});

beforeAll(async () => {
  ({ site, lab } = await Site.singleNode());
  port = await site.listen();
  folder = mkdtempSync(join(tmpdir(), "quorate-"));
  crashingNode.listen(0, "127.0.0.1");
  await once(crashingNode, "listening");
});

afterAll(async () => {
  for (const child of running) {
    child.kill("SIGKILL");
    if (child.exitCode === null && child.signalCode === null) await once(child, "exit");
  }
  crashingNode.close();
  await site.close();
  await lab.close();
  rmSync(folder, { recursive: true });
});

/** Starts the documented example. All backends point at the test node, except for `others`. */
async function start(name: Name, others: Readonly<Record<string, number>> = {}): Promise<string> {
  const example = readFileSync(join(EXAMPLES, PROXIES[name].example), "utf8");
  const [own = 0] = await freePorts(1);
  const text = example
    .replace(/10\.0\.0\.\d:4001/g, (address) => `127.0.0.1:${others[address] ?? port}`)
    .replace("listen 443 ssl", `listen 127.0.0.1:${own}`)
    .replace(/ssl_certificate.*;/g, "")
    .replace(/bind :443.*/, `bind 127.0.0.1:${own}`);
  const file = join(folder, `${name}-${own}`);
  writeFileSync(file, PROXIES[name].settings(text, folder));
  running.push(spawn(name, PROXIES[name].args(file), { stdio: ["ignore", "ignore", "inherit"] }));
  const url = `http://127.0.0.1:${own}`;
  await eventually(async () => expect((await fetch(`${url}/readyz`)).status).toBe(200));
  return url;
}

function isMissing(name: Name): boolean {
  try {
    execFileSync(name, ["-v"], { stdio: "ignore" });
    return false;
  } catch {
    return true;
  }
}

describe.each(["nginx", "haproxy"] as const)("%s", (name) => {
  const missing = isMissing(name);

  test.skipIf(missing)(`proxies the API${missing ? `: ${name} is missing` : ""}`, async () => {
    const url = await start(name);
    const client = new QuorateClient({ endpoints: [url], timeoutMs: 10_000 });
    const large = "\u0001".repeat(1024 * 1024);
    const watch = client.watch({ prefix: `${name}/` });
    expect(await watch.next()).toMatchObject({ value: { type: "progress" } });
    for (const key of ["a//b", "a/b", "a%2Fb", "a b/"]) {
      await client.put(`${name}/${key}`, key);
      expect(await watch.next()).toMatchObject({ value: { type: "put", value: key } });
    }
    await watch.return?.();
    expect(await client.count({ prefix: `${name}/` })).toBe(4);
    expect((await client.put("large", large)).modRevision).toBeGreaterThan(0);
    expect((await client.get("large"))?.value).toBe(large);
    expect(await client.cluster.members()).toHaveLength(1);
    await client.close();
  });

  test.skipIf(missing)("routes a path prefix to each node without altering keys", async () => {
    const url = await start(name);
    const client = new QuorateClient({ endpoints: [`${url}/n2`] });
    await client.put("n1//q", name);
    expect((await site.sendOverTcp("/keys/n1//q/")).text).toBe(`{"value":"${name}"}`);
    await client.close();
  });
});

describe.skipIf(isMissing("nginx"))("nginx alone", () => {
  test("retries a write after a node crashes, and the write is applied once", async () => {
    const second = (crashingNode.address() as AddressInfo).port;
    const url = await start("nginx", { "10.0.0.2:4001": second });
    const died = vi.fn();
    crashingNode.on("connection", died);
    for (const key of ["x", "y", "z"]) {
      const put = await fetch(`${url}/keys/${key}/`, {
        method: "PUT",
        headers: { "content-type": "application/json" },
        body: '{"value":"v"}',
      });
      expect(put.headers.get("quorate-version")).toBe("1");
    }
    expect(died).toHaveBeenCalled();
  });
});
