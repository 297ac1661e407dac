/** Runs nginx or HAProxy with its example from deploy/proxy, on loopback and without TLS. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "./ports.ts";
import { until } from "./until.ts";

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
      // In a user namespace, root is the only user who can own the temporary folders.
      const user = process.getuid?.() === 0 ? "user root;" : "";
      return `${main} ${user} events { worker_connections 2048; } http { ${http} }`;
    },
  },
  haproxy: {
    example: "haproxy.cfg",
    args: (file: string) => ["-db", "-q", "-f", file],
    settings: (text: string) => `global\n  maxconn 1000\n${text}`,
  },
} as const;

export type ProxyName = keyof typeof PROXIES;

export interface ExampleProxy extends AsyncDisposable {
  readonly url: string;
}

export function isProxyMissing(name: ProxyName): boolean {
  return spawnSync(name, ["-v"]).status !== 0;
}

/** Starts a proxy for the three nodes with these URLs, and waits until it responds. */
export async function startProxy(
  name: ProxyName,
  nodes: readonly string[],
  responseTimeout = "75s",
  admitted = "127.0.0.1",
): Promise<ExampleProxy> {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const text = readFileSync(join(EXAMPLES, PROXIES[name].example), "utf8")
    .replace(/10\.0\.0\.(\d):4001/g, (_, number) => new URL(nodes[number - 1] ?? "").host)
    .replace(/(?<=(read_timeout|timeout server) )75s/, responseTimeout)
    .replace(/127\.0\.0\.1(?=.*# EDIT)/, admitted)
    .replace("listen 443 ssl", `listen ${address}`)
    .replace(/ssl_certificate.*;/g, "")
    .replace(/bind :443.*/, `bind ${address}`);
  return runProxy(name, text, address);
}

/** Starts a proxy with this configuration, and waits until it responds at the address. */
export async function runProxy(
  name: ProxyName,
  text: string,
  address: string,
): Promise<ExampleProxy> {
  const { example, args, settings } = PROXIES[name];
  const folder = mkdtempSync(join(tmpdir(), "quorate-"));
  const file = join(folder, example);
  writeFileSync(file, settings(text, folder));
  const child = spawn(name, args(file), { stdio: ["ignore", "ignore", "inherit"] });
  const exited = once(child, "exit").finally(() => rmSync(folder, { recursive: true }));
  const url = `http://${address}`;
  await until(`${name} responds`, () => {
    if (child.exitCode !== null) throw new Error(`${name} exited with ${child.exitCode}`);
    return fetch(`${url}/readyz`, { method: "HEAD" }).catch(() => null);
  });
  return {
    url,
    async [Symbol.asyncDispose]() {
      child.kill("SIGKILL");
      await exited;
    },
  };
}
