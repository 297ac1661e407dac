/** `--root-password` on real nodes. */
import { expect, onTestFinished, test } from "vitest";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { backupIn } from "../server/bootstrap/data-dirs.ts";
import { basic, call } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";
import { until } from "../support/until.ts";

test("--root-password applies from the start, and never reverts a changed password", async () => {
  const cluster = await Cluster.start({ settings: { "root-password": "canary" }, stopped: true });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  for (const member of cluster.members) member.start();
  const put = async (member, headers = {}) => {
    const request = call(`${member.url}/keys/a/`, { method: "PUT", body: { value: "1" }, headers });
    return (await request.catch(() => null))?.status ?? 503;
  };
  const firstResponses = cluster.members.map((member) =>
    until(`${member.name} serves`, async () => {
      const status = await put(member);
      return status === 503 ? null : status;
    }),
  );
  expect(await Promise.all(firstResponses)).toEqual([401, 401, 401]);

  const node = cluster.member("n1");
  const headers = basic("root", "canary");
  expect(await put(node, headers)).toBeLessThan(300);
  const started = await node.process.waitForLog(/ starts: /);
  expect(JSON.stringify(started)).toContain("--root-password …");
  const body = { password: "changed" };
  await call(`${node.url}/v1/users/root`, { method: "PUT", headers, body });

  await node.stop();
  node.start();
  await cluster.ready();
  await node.process.waitForLog(/--root-password is not the password of root.*user set root/);
  expect(cluster.member("n2").process.messages("warn").join()).not.toContain("--root-password");
  expect(await put(node, headers)).toBe(401);
  expect(await put(node, basic("root", "changed"))).toBeLessThan(300);
});

test("--root-password protects a restored backup that has no authentication", async () => {
  const { file } = await backupIn(temporaryFolder());
  const settings = { "root-password": "canary", "restore-from": file };
  const cluster = await Cluster.start({ size: 1, settings, stopped: true });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const node = cluster.member("n1");
  node.start();
  const url = `${node.url}/keys/a/`;
  const firstStatus = await until("the node serves", async () => {
    const status = (await call(url).catch(() => null))?.status ?? 503;
    return status === 503 ? null : status;
  });
  expect(firstStatus).toBe(401);
  expect((await call(url, { headers: basic("root", "canary") })).body).toEqual({ value: "3" });
});
