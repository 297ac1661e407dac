/** After a bump of the revision, the history begins at the bump, and not at the last kept write. */
import { cpSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { printed, quorate } from "../cli/run.ts";
import { call, put } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";
import { quietTime } from "../support/quiet-time.ts";
import { eventually } from "../support/until.ts";

test.each(["restore", "recover"])(
  "after quorate %s, a read at the time of a lost write is refused",
  async (command) => {
    await using cluster = await Cluster.start({ size: 1 });
    const [member] = cluster.members;
    const { name, url, dataDir, peerUrl } = member;
    const [backup, copy] = ["backup", "copy"].map((file) => join(cluster.folder, file));
    await put(member, "a", "kept");
    printed(await quorate(["backup", backup, "--endpoints", url]));
    await member.stop();
    cpSync(dataDir, copy, { recursive: true });
    member.start();
    await cluster.ready();
    await put(member, "a", "lost");
    const readAt = (time) => call(`${url}/v1/kv/a?at=${time.toISOString()}`);
    const lostAt = await quietTime();
    expect((await readAt(lostAt)).body).toMatchObject({ value: "lost" });
    await member.stop();

    member.wipe();
    if (command === "recover") cpSync(copy, dataDir, { recursive: true });
    const words =
      command === "restore" ? [backup, "--peer-url", peerUrl] : ["--i-accept-data-loss"];
    const result = await quorate([command, ...words, "--name", name, "--data-dir", dataDir]);
    expect(result.code, result.stderr).toBe(0);
    member.start();
    await cluster.ready();
    // The times begin without a write.
    await eventually(async () => {
      expect((await readAt(new Date())).body).toMatchObject({ value: "kept" });
    });
    expect((await readAt(lostAt)).body).toMatchObject({ code: "REVISION_COMPACTED" });
  },
);
