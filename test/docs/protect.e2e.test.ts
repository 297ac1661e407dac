/** "Quick start" in docs/SECURITY.md: its commands enable TLS and authentication. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { temporaryDirectory } from "../support/cluster.ts";
import { make, MakeRun, toolMissing } from "../dev/make-run.ts";
import { blocksOf, sectionOf, textOf, withQuorate } from "./manual.ts";

const PASSWORD = "a long password";

test.skipIf(toolMissing !== null)("only users can access a protected cluster", async () => {
  const section = sectionOf(textOf("docs/SECURITY.md"), "Quick start");
  const [start, enable, requests] = blocksOf(section, "sh");
  const [create, run] = start.split("\n");
  const folder = temporaryDirectory();
  /** Adapts the port, and enters the password at each prompt. */
  const sh = async (commands: string, clientPort = 4001): Promise<string> => {
    const adapted = commands
      .replaceAll("4001", String(clientPort))
      .replace(/^quorate .*/gm, `$& <<< '${PASSWORD}'`)
      .replace("--user ann", `--user 'ann:${PASSWORD}'`);
    return (await promisify(execFile)("bash", ["-ec", withQuorate(folder, adapted)])).stdout;
  };
  const data = join(folder, "data");
  const open = await MakeRun.start({ folder: data });
  expect(await sh(create)).toContain("n1.crt");
  await open.ready();
  open.signal("SIGINT");
  await open.exited;

  expect(run).toBe("make run CERTS=certs");
  const running = await MakeRun.start({ certs: join(folder, "certs"), folder: data });
  await running.ready();
  const { clientPort } = running;
  expect(await sh(enable, clientPort)).toContain('{"enabled":true}');
  expect(await sh(requests, clientPort)).toBe('{"value":""}{"value":""}');
  const [asAnn] = requests.split("\n");
  expect(await sh(asAnn.replace("--user ann", ""), clientPort)).toContain("AUTH_REQUIRED");
  expect(await sh(asAnn.replace("/app/", "/other/"), clientPort)).toContain("PERMISSION_DENIED");
  expect(await make(running, "add-node")).toMatch(/^n4 .* https:/);
  expect(running.output).not.toMatch(/requires TLS|has not yet recorded that/);
});
