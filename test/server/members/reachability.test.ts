/** Warnings about unreachable members. */
import { expect, test } from "vitest";
import {
  silentMemberWarning,
  SilentMembers,
  loopbackListenerWarning,
} from "../../../src/server/members/reachability.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { configWith } from "../config/configuration.ts";

function member(name: string, lastContactMs: number | null) {
  const rest = { matched: 0, lag: 0, keepsUp: false, inDoubt: false };
  const progress = lastContactMs === null ? null : { ...rest, lastContactMs };
  return { name: name as NodeId, peerUrl: `http://${name}.test:5001`, progress };
}

const SILENT_MS = 10_000;
const silent = SILENT_MS + 1;
const NO_NEWS = { silent: [], back: [] };

test("an unresponsive member is reported once, with its name and peer URL", () => {
  const members = new SilentMembers(SILENT_MS);
  expect(members.update([member("n1", 0), member("n2", SILENT_MS)])).toEqual(NO_NEWS);
  const news = members.update([member("n1", 0), member("n2", silent)]);
  expect(news.silent.map((each) => silentMemberWarning(each, SILENT_MS))).toEqual([
    "n2 has been silent for 10 s: is it running, and can it be reached from here at " +
      "http://n2.test:5001?",
  ]);
  expect(members.update([member("n1", 0), member("n2", 2 * silent)])).toEqual(NO_NEWS);
  const { silent: fresh } = members.update([member("n2", 3 * silent), member("n3", silent)]);
  expect(fresh.map(({ name }) => name)).toEqual(["n3"]);
});

test("a member is reported again if it comes back and then goes silent", () => {
  const members = new SilentMembers(SILENT_MS);
  expect(members.update([member("n2", silent)]).silent).toHaveLength(1);
  expect(members.update([member("n2", 5)])).toEqual({ silent: [], back: ["n2"] });
  expect(members.update([member("n2", silent)]).silent).toHaveLength(1);
});

test("only the leader reports unresponsive members", () => {
  const members = new SilentMembers(SILENT_MS);
  expect(members.update([member("n2", silent)]).silent).toHaveLength(1);
  expect(members.update([member("n1", null), member("n2", null)])).toEqual(NO_NEWS);
});

test.each([
  ["127.0.0.1:5001", "http://10.0.0.4:5001"],
  ["localhost:5001", "http://n4.test:5001"],
  ["[::1]:5001", "http://[fd00::4]:5001"],
])("--peer-listen %s with --peer-url %s causes a warning", (listen, url) => {
  const flags = { "peer-listen": listen, "peer-url": url };
  const line = loopbackListenerWarning(configWith(flags));
  expect(line).toMatch(/^--peer-listen \S+ is for this machine only, but --peer-url is http/);
  expect(line).toContain(url);
});

test.each([
  ["127.0.0.1:5001", "http://127.0.0.1:7001"],
  ["127.0.0.1:5001", "http://localhost:5001"],
  ["127.0.0.1:5001", "http://[::1]:5001"],
  ["0.0.0.0:5001", "http://10.0.0.4:5001"],
  ["10.0.0.4:5001", "http://n4.test:5001"],
])("--peer-listen %s with --peer-url %s causes no warning", (listen, url) => {
  const flags = { "peer-listen": listen, "peer-url": url, insecure: "true" };
  expect(loopbackListenerWarning(configWith(flags))).toBeNull();
});
