/** The documentation site builds, with the anchors that links use. */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { ROOT, toolMissing } from "../dev/make-run.ts";

test.skipIf(toolMissing !== null)("make site builds the docs site", async (context) => {
  const env = { ...process.env, npm_config_fetch_retries: "0" };
  const built = promisify(execFile)("make", ["--silent", "site"], { cwd: ROOT, env });
  const { stderr } = await built.catch((error: { stderr: string }) => error);
  const isOffline = /\b(ENOTFOUND|EAI_AGAIN|ECONNREFUSED|ETIMEDOUT)\b/.test(stderr);
  context.skip(isOffline, "the site's packages are not installed, and no registry is reachable");
  await built;
  const page = readFileSync(join(ROOT, "docs/site/dist/docs/SECURITY.html"), "utf8");
  expect(page).toContain('href="/docs/CONFIGURATION.html"');
  const htmlOf = (name: string) => readFileSync(join(ROOT, `docs/site/dist/docs/${name}`), "utf8");
  expect(htmlOf("MEMBERS.html")).toContain('id="lost-quorum"');
  expect(htmlOf("ETCD.html")).toContain('id="use-etcds-clients"');
});
