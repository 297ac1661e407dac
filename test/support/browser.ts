/** Launches a headless browser, and serves a test page. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { type Browser, chromium } from "playwright-core";

/** A foreign host name that the browser resolves to loopback, as in DNS rebinding. */
export const FOREIGN_HOST = "evil.example";

/** The path of the browser, from `CHROMIUM` or PATH. Null if none is installed. */
export const browserPath = [process.env["CHROMIUM"], "chromium", "google-chrome"].reduce(
  (found: string | null, name) => found ?? pathOf(name),
  null,
);

function pathOf(name: string | undefined): string | null {
  if (name === undefined) return null;
  try {
    return execFileSync("which", [name], { encoding: "utf8" }).trim();
  } catch {
    return null;
  }
}

/** `env` replaces the environment, whose home directory decides which CAs the browser trusts. */
export function launchBrowser(executablePath: string, env = process.env): Promise<Browser> {
  return chromium.launch({
    executablePath,
    env,
    args: [
      "--disable-background-networking",
      "--disable-component-update",
      "--disable-sync",
      "--no-first-run",
      `--host-resolver-rules=MAP ${FOREIGN_HOST} 127.0.0.1`,
      // This check would prompt the user, who might allow the request.
      "--disable-features=LocalNetworkAccessChecks",
    ],
  });
}

/** A page that makes cross-origin requests. Tests call its functions by name. */
export const PAGE = readFileSync(join(import.meta.dirname, "cross-origin.html"), "utf8");

/** Serves the page. Returns the port and a function that stops the server. */
export async function servePage() {
  const server = createServer((_request, response) => {
    response.setHeader("content-type", "text/html").end(PAGE);
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  return { port, stop: () => server.close() };
}
