/** Member profiles: their encoding, and how membership changes affect them. */
import { expect, test } from "vitest";
import { configurationAfter, isChangeApplied } from "../../../src/core/raft/change.ts";
import { ConfigurationHistory } from "../../../src/core/raft/configuration-history.ts";
import {
  decodeConfiguration,
  encodeConfiguration,
  initialConfiguration,
  memberOf,
} from "../../../src/core/raft/membership.ts";
import { truncatedProfile } from "../../../src/core/raft/profile.ts";

const [urlA, urlB] = ["http://a.test:2380", "http://b.test:2380"];
const memberId = "00000000000000ab";
const founded = initialConfiguration(new Map([["n1", "http://n1.test:2380"]]));
const announce = (name: string) => {
  const profile = truncatedProfile({ memberId, name, peerUrls: [urlA, urlB] });
  const add = { type: "add", id: "a", peerUrl: urlA, incarnation: "", isJoining: false, profile };
  return configurationAfter(founded, [add], 5);
};
const own = truncatedProfile({ memberId: "f".repeat(16), name: "é 1", clientUrls: ["http://c"] });
const arrival = { id: "chosen", peerUrl: urlA, incarnation: "first", profile: own };
const claim = { type: "claim", ...arrival };

test("a configuration is encoded in format 3 only if it has a member profile", () => {
  const claimed = configurationAfter(announce(""), [claim], 6);
  expect([founded, claimed].map((each) => encodeConfiguration(each)[0])).toEqual([2, 3]);
  expect(decodeConfiguration(encodeConfiguration(claimed))).toEqual(claimed);
});

test.each(["x".repeat(5_000), "€".repeat(500), "\ud800"])(
  "a profile with an oversized or malformed name is truncated and round-trips",
  (name) => {
    const profile = truncatedProfile({ name, clientUrls: ["a b", "http://c", "d".repeat(2_000)] });
    const described = configurationAfter(founded, [{ type: "describe", id: "n1", profile }], 5);
    expect(decodeConfiguration(encodeConfiguration(described))).toEqual(described);
    expect(profile.clientUrls).toEqual(["http://c"]);
  },
);

test.each([claim, { ...arrival, type: "add", isJoining: true }])(
  "an unnamed member keeps its id, URLs and role when a node joins as it (by $type)",
  (change) => {
    const after = configurationAfter(announce(""), [change], 6);
    expect(after.learners).toEqual(["chosen"]);
    expect(memberOf(after, "chosen")).toEqual({
      ...arrival,
      epoch: 6,
      isJoining: false,
      profile: { ...own, memberId, peerUrls: [urlA, urlB] },
    });
    expect(isChangeApplied(after, change)).toBe(true);
  },
);

test("a node can join only as a matching member that has not started yet", () => {
  const claimed = configurationAfter(announce(""), [claim], 6);
  const second = { ...claim, incarnation: "second" };
  for (const before of [founded, claimed]) {
    expect(isChangeApplied(before, second)).toBe(false);
    expect(configurationAfter(before, [second], 7)).toMatchObject({ problem: "unknown" });
  }
  const ofFounder = { ...claim, id: "n1", peerUrl: "http://n1.test:2380" };
  expect(configurationAfter(founded, [ofFounder], 7)).toMatchObject({ problem: "unknown" });
  const nameInUse = { ...claim, id: "n1" };
  expect(configurationAfter(announce(""), [nameInUse], 7)).toMatchObject({ problem: "exists" });
});

test("a node cannot take the peer URLs of an unstarted member with another name", () => {
  for (const peerUrl of [urlA, urlB]) {
    const add = { ...arrival, type: "add", peerUrl, isJoining: true };
    expect(configurationAfter(announce("a"), [add], 6)).toMatchObject({ problem: "url_taken" });
  }
});

test("a change that targets a former member of the same name is refused", () => {
  const removal = (id: string) => [
    { type: "remove", id: "a", profile: truncatedProfile({ memberId: id }) },
  ];
  for (const earlier of ["", "00000000000000aa"]) {
    expect(configurationAfter(announce("a"), removal(earlier), 6).problem).toBe("unknown");
  }
  expect(configurationAfter(announce("a"), removal(memberId), 6)).toEqual(founded);
});

test("publishing a profile keeps the member id and the peer URLs set by an operator", () => {
  const describe = { type: "describe", id: "a", profile: { ...own, peerUrls: [urlA] } };
  const after = configurationAfter(announce("a"), [describe], 6);
  expect(memberOf(after, "a").profile).toEqual({ ...own, memberId, peerUrls: [urlA, urlB] });
  expect([isChangeApplied(announce("a"), describe), isChangeApplied(after, describe)]).toEqual([
    false,
    true,
  ]);
});

test("publishing a profile does not count as a membership change", () => {
  const describe = [{ type: "describe", id: "n1", profile: own }];
  const history = new ConfigurationHistory(0, founded);
  history.append(3, configurationAfter(founded, describe, 3));
  expect([history.index, history.changedAt]).toEqual([3, 0]);
  history.append(5, announce("a"));
  history.append(6, configurationAfter(announce("a"), describe, 6));
  expect([history.index, history.changedAt]).toEqual([6, 5]);
  const ofJoined = new ConfigurationHistory(0, announce("a"));
  ofJoined.append(5, announce("a"));
  expect(ofJoined.changedAt).toBe(5);
});
