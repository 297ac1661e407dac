/**
 * Checks that the commands of "Back up and restore" in docs/GETTING-STARTED.md restore the data.
 */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { temporaryDirectory } from "../support/cluster.ts";
import { MakeRun, toolMissing } from "../dev/make-run.ts";
import { blocksOf, sectionOf, textOf, withQuorate } from "./manual.ts";

test.skipIf(toolMissing !== null)(
  "the documented steps restore a cluster from a backup",
  async () => {
    const section = sectionOf(textOf("docs/GETTING-STARTED.md"), "Back up and restore");
    const [backUp, restore] = blocksOf(section, "sh");
    const folder = temporaryDirectory();
    const data = join(folder, ".quorate");
    const sh = async ({ clientPort }: MakeRun, commands: string): Promise<string> => {
      const script = withQuorate(folder, commands.replace("make run", ""));
      const env = { ...process.env, QUORATE_ENDPOINTS: `http://127.0.0.1:${clientPort}` };
      return (await promisify(execFile)("bash", ["-ec", script], { env })).stdout;
    };
    const old = await MakeRun.start({ folder: data });
    await old.ready();
    await sh(old, `quorate put color blue\n${backUp}\nquorate put color red`);
    old.signal("SIGINT");
    await old.exited;
    expect((await sh(old, restore)).match(/"keys":1/g)).toHaveLength(3);
    const restored = await MakeRun.start({ folder: data });
    await restored.ready();
    expect(await sh(restored, "quorate get color --raw")).toBe("blue");
  },
);
