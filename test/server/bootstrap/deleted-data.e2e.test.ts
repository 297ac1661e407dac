/** Members of `quorate etcd` that have all lost `member/quorate`, and have no data of etcd. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { PROGRAM } from "../../cli/run.ts";
import { keysAt, Members } from "../../etcd/files/members.ts";
import { until } from "../../support/until.ts";

const QUORATE = [process.execPath, PROGRAM, "etcd"];
const SETTLED = /To accept an empty store|ready to serve/;

test("they found no empty cluster, also after a restart, until member/ is gone", async () => {
  const members = await Members.of(3);
  onTestFinished(() => members.close());
  const stopAll = () => Promise.all(members.all.map((at) => members.stop(at, "SIGKILL")));
  const remove = (path: string) => {
    for (const at of members.all) rmSync(join(members.dataDir(at), path), { recursive: true });
  };
  await (await members.startAll(QUORATE)).put("key", "precious");
  await stopAll();
  remove("member/quorate");
  for (let start = 0; start < 2; start++) {
    for (const at of members.all) members.start(at, QUORATE);
    const [outcome] = await until("a member has settled", () => SETTLED.exec(members.logs.join()));
    expect(outcome).toBe("To accept an empty store");
    await stopAll();
  }
  remove("member");
  expect(await keysAt(await members.startAll(QUORATE))).toEqual([]);
});
