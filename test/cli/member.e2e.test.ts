/** `quorate member …` and `quorate leader` against real nodes. */
import { expect, onTestFinished, test } from "vitest";
import { deadUrls } from "../client/faces.ts";
import { until } from "../support/until.ts";
import { documents, printed, type Result } from "./run.ts";
import { Site } from "./site.ts";

async function start(size: 1 | 3): Promise<Site> {
  const site = await (size === 1 ? Site.start() : Site.steady());
  onTestFinished(() => site.end());
  return site;
}

/** Returns the rows of a table, keyed by their first column. */
function rowsIn({ stdout }: Result): ReadonlyMap<string, string> {
  const lines = stdout.split("\n").filter((line) => line !== "");
  return new Map(lines.map((line) => [line.split(/\s+/)[0] ?? "", line]));
}

test("member list, add, promote, demote, move and remove report their results", async () => {
  const site = await start(1);
  const [url = "", otherUrl = "", newUrl = ""] = await deadUrls(3);
  const added = await site.call(["member", "add", "n4", url, "--learner"], { terminal: true });
  expect(added).toMatchObject({ code: 0, stdout: "n4 is added: start it with --join\n" });
  const again = await site.call(["member", "add", "n4", otherUrl]);
  expect(again.code).toBe(1);
  expect(again.stderr).toMatch(/^quorate: MEMBER_EXISTS: n4 is already a member/);

  // The leader may still be writing its last entry.
  const [n1, n4] = await until("n1 has no lag", async () => {
    const members = documents(await site.call(["member", "list"]));
    return members[0]?.["lag"] === 0 && members;
  });
  expect(n1).toMatchObject({ name: "n1", role: "voter", leads: true, lag: 0, keeps_up: true });
  expect(n4).toMatchObject({ name: "n4", role: "learner", leads: false, peer_url: url });
  const table = await until("n1 has no lag", async () => {
    const result = await site.call(["member", "list"], { terminal: true });
    return /^n1 +voter +yes +0 /m.test(result.stdout) && result;
  });
  expect(rowsIn(table).get("NAME")).toMatch(
    /^NAME +ROLE +LEADS +LAG +LAST_CONTACT +PEER_URL +CLIENT_URL$/,
  );
  expect(rowsIn(table).get("n1")).toMatch(/^n1 +voter +yes +0 +0 ms ago +http.* +http/);

  const early = await site.call(["member", "promote", "n4"]);
  expect(early.code).toBe(3);
  expect(early.stderr).toMatch(
    /UNSAFE_CHANGE: n4 must catch up before voting.*member list shows the lag/,
  );
  const alone = await site.call(["member", "demote", "n1"]);
  expect(alone.stderr).toContain("no voter would be left");
  const moved = await site.call(["member", "move", "n4", newUrl]);
  expect(printed(moved)).toEqual({ voters: ["n1"], learners: ["n4"] });
  expect((await site.call(["member", "list"])).stdout).toContain(newUrl);
  const removed = await site.call(["member", "remove", "n4"]);
  expect(printed(removed)).toEqual({ voters: ["n1"], learners: [] });
  const gone = await site.call(["member", "remove", "n4"]);
  expect(gone.code).toBe(1);
  expect(gone.stderr).toMatch(/MEMBER_NOT_FOUND: n4 is not a member; quorate member list shows/);
});

test("replace waits for the new member to catch up, and prints its progress", async () => {
  const site = await start(1);
  const { cluster } = site;
  const n4 = await cluster.newcomer("n4");
  const unknown = await site.call(["member", "replace", "n1", "n4"]);
  expect(unknown).toMatchObject({ code: 1, stdout: "" });
  expect(unknown.stderr).toContain("n4 is not a member: start it with --join");
  await site.call(["member", "add", "n4", n4.peerUrl, "--learner"]);
  const replacing = site.start(["member", "replace", "n1", "n4"], { terminal: true });
  await until("it says what it waits for", () => /to be started/.test(replacing.stderr));
  n4.start();
  const { code, stdout } = await replacing.ended;
  expect({ code, stdout }).toEqual({ code: 0, stdout: "n4 has replaced n1\n" });
  const left = await until("n4 leads", async () => {
    const result = await site.call(["member", "list"]);
    return result.code === 0 && /"leads":true/.test(result.stdout) && result;
  });
  expect(documents(left)).toMatchObject([{ name: "n4", role: "voter", leads: true }]);
});

test("leader shows the leader, and transfers leadership", async () => {
  const site = await start(3);
  const { name, url } = await site.cluster.leader();
  const shown = printed(await site.call(["leader"]));
  expect(shown).toMatchObject({ leader: name, client_url: url });
  const [target] = await site.cluster.followers();
  const to = target?.name ?? "";
  const handed = await site.call(["leader", "transfer", to], { terminal: true });
  expect(handed.stdout).toMatch(new RegExp(`^${to} is now the leader, in term \\d+\n$`));
  const any = printed(await site.call(["leader", "transfer"]));
  expect(any["leader"]).not.toBe(to);
  const nobody = await site.call(["leader", "transfer", "n9"]);
  expect(nobody).toMatchObject({ code: 1 });
  expect(nobody.stderr).toContain("MEMBER_NOT_FOUND: n9 is not a member");
});

test("the client fails over from a removed node, which status shows as removed", async () => {
  const site = await start(3);
  const { cluster } = site;
  const gone = cluster.member("n1");
  printed(await site.call(["member", "remove", "n1"]));
  await until("n1 knows", () => gone.process.messages("error").length > 0);
  const set = printed(await site.call(["put", "color", "blue"]));
  expect(set).toMatchObject({ value: "blue" });
  const { stdout } = await site.call(["status"]);
  const roles = stdout
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line).role as string);
  expect(roles.sort()).toEqual(["follower", "leader", "removed"]);
});
