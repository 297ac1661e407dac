/** "Back it up, and restore it" in docs/START.md: its commands bring the data back. */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test, vi } from "vitest";
import { temporaryDirectory } from "../integration/cluster.ts";
import { MakeRun, ROOT, toolMissing } from "./make-run.ts";

vi.setConfig({ testTimeout: 240_000 });

const steps = readFileSync(join(ROOT, "docs/START.md"), "utf8");
const [, section = ""] = steps.split("\n## Back it up, and restore it\n");
const [backUp = "", restore = ""] = [...section.matchAll(/^```sh\n(.*?)^```/gms)].map(
  ([, block = ""]) => block,
);
const [command = ""] = /^quorate\(\) .*$/m.exec(steps) ?? [];

test.skipIf(toolMissing !== null)("a cluster comes back from a backup", async () => {
  const folder = temporaryDirectory();
  const data = join(folder, "data");
  /** As it is typed, but for the ports and the folders. */
  const type = async ({ clientPort }: MakeRun, typed: string): Promise<string> => {
    const here = typed
      .replaceAll("monday.backup", join(folder, "monday.backup"))
      .replaceAll("old-data", join(folder, "old-data"))
      .replaceAll(".quorate", data)
      .replace("make run", "");
    const env = { ...process.env, QUORATE_ENDPOINTS: `http://127.0.0.1:${clientPort}` };
    const { stdout } = await promisify(execFile)("bash", ["-ec", `${command}\n${here}`], {
      cwd: ROOT,
      env,
    });
    return stdout;
  };
  const old = await MakeRun.start({ folder: data });
  await old.ready();
  await type(old, "quorate put color blue");
  await type(old, backUp);
  await type(old, "quorate put color red");
  old.signal("SIGINT");
  await old.exited;
  expect((await type(old, restore)).match(/"keys":1/g)).toHaveLength(3);
  const restored = await MakeRun.start({ folder: data });
  await restored.ready();
  expect(await type(restored, "quorate get color --raw")).toBe("blue");
});
