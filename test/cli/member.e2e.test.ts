/** `quorate member …` and `quorate leader` against real nodes. */
import { expect, onTestFinished, test } from "vitest";
import { deadUrls } from "../client/fixtures.ts";
import { until } from "../support/until.ts";
import { parseJsonLines, printed, type Result } from "./run.ts";
import { CliFixture } from "./fixture.ts";

async function start(size: 1 | 3): Promise<CliFixture> {
  const fixture = await (size === 1 ? CliFixture.start() : CliFixture.steady());
  onTestFinished(() => fixture.end());
  return fixture;
}

/** Returns the rows of a table, keyed by their first column. */
function rowsIn({ stdout }: Result): ReadonlyMap<string, string> {
  const lines = stdout.split("\n").filter((line) => line !== "");
  return new Map(lines.map((line) => [line.split(/\s+/)[0] ?? "", line]));
}

test("member list, add, promote, demote, move and remove report their results", async () => {
  const fixture = await start(1);
  const [url = "", otherUrl = "", newUrl = ""] = await deadUrls(3);
  const added = await fixture.call(["member", "add", "n4", url, "--learner"], { terminal: true });
  expect(added).toMatchObject({ code: 0, stdout: "n4 is added: start it with --join\n" });
  const again = await fixture.call(["member", "add", "n4", otherUrl]);
  expect(again.code).toBe(1);
  expect(again.stderr).toMatch(/^quorate: MEMBER_EXISTS: n4 is already a member/);

  // Polls, because the leader may still be writing its last entry.
  const [n1, n4] = await until("n1 has no lag", async () => {
    const members = parseJsonLines(await fixture.call(["member", "list"]));
    return members[0]?.["lag"] === 0 && members;
  });
  expect(n1).toMatchObject({ name: "n1", role: "voter", leads: true, lag: 0, keeps_up: true });
  expect(n4).toMatchObject({ name: "n4", role: "learner", leads: false, peer_url: url });
  const table = await until("n1 has no lag", async () => {
    const result = await fixture.call(["member", "list"], { terminal: true });
    return /^n1 +voter +yes +0 /m.test(result.stdout) && result;
  });
  expect(rowsIn(table).get("NAME")).toMatch(
    /^NAME +ROLE +LEADS +LAG +LAST_CONTACT +PEER_URL +CLIENT_URL$/,
  );
  expect(rowsIn(table).get("n1")).toMatch(/^n1 +voter +yes +0 +0 ms ago +http.* +http/);

  const early = await fixture.call(["member", "promote", "n4"]);
  expect(early.code).toBe(3);
  expect(early.stderr).toMatch(
    /UNSAFE_CHANGE: n4 must catch up before voting.*member list shows the lag/,
  );
  const alone = await fixture.call(["member", "demote", "n1"]);
  expect(alone.stderr).toContain("no voter would be left");
  const moved = await fixture.call(["member", "move", "n4", newUrl]);
  expect(printed(moved)).toEqual({ voters: ["n1"], learners: ["n4"] });
  expect((await fixture.call(["member", "list"])).stdout).toContain(newUrl);
  const removed = await fixture.call(["member", "remove", "n4"]);
  expect(printed(removed)).toEqual({ voters: ["n1"], learners: [] });
  const gone = await fixture.call(["member", "remove", "n4"]);
  expect(gone.code).toBe(1);
  expect(gone.stderr).toMatch(/MEMBER_NOT_FOUND: n4 is not a member; quorate member list shows/);
});

test("replace waits for the new member to catch up, and prints its progress", async () => {
  const fixture = await start(1);
  const { cluster } = fixture;
  const n4 = await cluster.createJoiner("n4");
  const unknown = await fixture.call(["member", "replace", "n1", "n4"]);
  expect(unknown).toMatchObject({ code: 1, stdout: "" });
  expect(unknown.stderr).toContain("n4 is not a member: start it with --join");
  await fixture.call(["member", "add", "n4", n4.peerUrl, "--learner"]);
  const replacing = fixture.start(["member", "replace", "n1", "n4"], { terminal: true });
  await until("replace prints its progress", () => /to be started/.test(replacing.stderr));
  n4.start();
  const { code, stdout } = await replacing.ended;
  expect({ code, stdout }).toEqual({ code: 0, stdout: "n4 has replaced n1\n" });
  const left = await until("n4 leads", async () => {
    const result = await fixture.call(["member", "list"]);
    return result.code === 0 && /"leads":true/.test(result.stdout) && result;
  });
  expect(parseJsonLines(left)).toMatchObject([{ name: "n4", role: "voter", leads: true }]);
});

test("`quorate leader` shows the leader and transfers leadership", async () => {
  const fixture = await start(3);
  const { name, url } = await fixture.cluster.leader();
  const shown = printed(await fixture.call(["leader"]));
  expect(shown).toMatchObject({ leader: name, client_url: url });
  const [target] = await fixture.cluster.followers();
  const to = target?.name ?? "";
  const handed = await fixture.call(["leader", "transfer", to], { terminal: true });
  expect(handed.stdout).toMatch(new RegExp(`^${to} is now the leader, in term \\d+\n$`));
  const any = printed(await fixture.call(["leader", "transfer"]));
  expect(any["leader"]).not.toBe(to);
  const nobody = await fixture.call(["leader", "transfer", "n9"]);
  expect(nobody).toMatchObject({ code: 1 });
  expect(nobody.stderr).toContain("MEMBER_NOT_FOUND: n9 is not a member");
});

test("the client fails over from a removed node; `status` shows it as removed", async () => {
  const fixture = await start(3);
  const { cluster } = fixture;
  const gone = cluster.member("n1");
  printed(await fixture.call(["member", "remove", "n1"]));
  await until("n1 logs its removal", () => gone.process.messages("error").length > 0);
  const set = printed(await fixture.call(["put", "color", "blue"]));
  expect(set).toMatchObject({ value: "blue" });
  const { stdout } = await fixture.call(["status"]);
  const roles = stdout
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line).role as string);
  expect(roles.sort()).toEqual(["follower", "leader", "removed"]);
});
