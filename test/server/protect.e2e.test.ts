/** "Protect it" in the README: its commands encrypt a cluster, and let only users in. */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { describe, expect, test, vi } from "vitest";
import { temporaryDirectory } from "../integration/cluster.ts";
import { make, MakeRun, ROOT, toolMissing } from "./make-run.ts";

vi.setConfig({ testTimeout: 240_000 });

const PASSWORD = "a long password";
const [, section = ""] = readFileSync(join(ROOT, "README.md"), "utf8").split("\n## Protect it\n");
const commands = [...(section.split("\n## ")[0] ?? "").matchAll(/^```sh\n(.*?)^```/gms)].flatMap(
  ([, block = ""]) => block.trim().split("\n"),
);

describe.skipIf(toolMissing !== null)(
  toolMissing ? `${toolMissing} is missing` : "Protect it",
  () => {
    test("three commands protect a cluster from everybody but users", async () => {
      const [create = "", run = "", enable = "", ...curls] = commands;
      const folder = temporaryDirectory();
      const certs = join(folder, "certs");
      /** As it is typed, but for the ports, the folder, and what is typed when it asks. */
      const type = async (command: string, clientPort = 4001): Promise<string> => {
        const typed = command
          .replace(/\bcerts create/, `certs create --dir ${certs}`)
          .replaceAll(" certs/", ` ${certs}/`)
          .replaceAll("4001", String(clientPort))
          .replace("--user root", `--user 'root:${PASSWORD}'`);
        const ended = promisify(execFile)("bash", ["-ec", `echo '${PASSWORD}' | ${typed}`], {
          cwd: ROOT,
        });
        return (await ended.catch((error: { stdout: string }) => error)).stdout.trim();
      };
      expect(await type(create)).toContain("n1.crt");
      expect(run).toBe("make run CERTS=certs");
      const data = join(folder, "data");
      const open = await MakeRun.start({ folder: data });
      await open.ready();
      open.signal("SIGINT");
      await open.exited;
      const running = await MakeRun.start({ certs, folder: data });
      await running.ready();
      const { clientPort } = running;
      expect(await type(enable, clientPort)).toBe('{"enabled":true}');
      expect(curls).toHaveLength(2);
      for (const curl of curls) expect(await type(curl, clientPort)).toBe('{"value":""}');
      const [anonymous = ""] = curls;
      const refused = await type(anonymous.replace("--user root", ""), clientPort);
      expect(refused).toContain("AUTH_REQUIRED");
      expect(await make(running, "add-node")).toMatch(/^n4 joins at https:/);
      expect(running.output).not.toMatch(/speaks TLS|do not know yet/);
    });
  },
);
