/** A browser without a window, and pages to open in it. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { type Browser, chromium } from "playwright-core";

/** A name that leads to this machine, as an attacker's could. */
export const FOREIGN_HOST = "evil.example";

/** The program: what `CHROMIUM` names, or the first on the path; null: there is none. */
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

export function launchBrowser(executablePath: string): Promise<Browser> {
  return chromium.launch({
    executablePath,
    args: [
      "--disable-background-networking",
      "--disable-component-update",
      "--disable-sync",
      "--no-first-run",
      `--host-resolver-rules=MAP ${FOREIGN_HOST} 127.0.0.1`,
      // It would ask a user first, who may say yes.
      "--disable-features=LocalNetworkAccessChecks",
    ],
  });
}

/** A page that tries what it can: its functions are called by name. */
export const PAGE = readFileSync(join(import.meta.dirname, "stranger.html"), "utf8");

/** Serves the page. Returns its port, and how to stop. */
export async function servePage() {
  const server = createServer((_request, response) => {
    response.setHeader("content-type", "text/html").end(PAGE);
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  return { port, stop: () => server.close() };
}
