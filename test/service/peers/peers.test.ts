/** Peer addresses and last contact during membership changes. */
import { beforeEach, describe, expect, test, vi } from "vitest";
import { Peers } from "../../../src/service/peers/peers.ts";
import { initialConfiguration } from "../../../src/core/raft/membership.ts";
import { asIndex, type Configuration, type NodeId } from "../../../src/core/raft/types.ts";

let urls: Readonly<Record<string, string>>;
let notifications: number;
let peers: Peers;
let reply: { readonly clientUrl: string } | null;

beforeEach(() => {
  notifications = 0;
  reply = null;
  const onUrls = (found: ReadonlyMap<NodeId, string>) => {
    urls = Object.fromEntries(found);
    notifications += 1;
  };
  peers = new Peers("n1" as NodeId, onUrls, async () => reply);
});

function members(found: Readonly<Record<string, string>>) {
  return initialConfiguration(new Map(Object.entries(found)) as Map<NodeId, string>);
}

/** Applies a configuration that is also committed. */
function follow(found: Readonly<Record<string, string>>): void {
  peers.applyConfiguration(members(found), members(found));
}

function meet(id: string, peerUrl: string, epoch = 0): void {
  peers.recordAddress({ from: id as NodeId, epoch, peerUrl });
}

test("peer URLs come from the configuration", () => {
  follow({ n1: "http://n1.test", n2: "http://n2.test" });
  expect(urls).toEqual({ n2: "http://n2.test" });
});

test("a removed member keeps its URL until the removal is committed", () => {
  const before = members({ n1: "http://n1.test", n2: "http://n2.test", n3: "http://n3.test" });
  const after = members({ n1: "http://n1.test", n2: "http://n2.test" });
  peers.applyConfiguration(after, before);
  expect(urls).toEqual({ n2: "http://n2.test", n3: "http://n3.test" });
  peers.applyConfiguration(after, after);
  expect(urls).toEqual({ n2: "http://n2.test" });
});

test("peer URLs in the latest configuration override those in the committed one", () => {
  const before = members({ n1: "http://n1.test", n2: "http://old.test" });
  peers.applyConfiguration(members({ n1: "http://n1.test", n2: "http://new.test" }), before);
  expect(urls).toEqual({ n2: "http://new.test" });
});

test("an advertised address is used until the configured address changes", () => {
  follow({ n1: "http://n1.test", n2: "http://old.test", n3: "http://n3.test" });
  meet("n2", "http://new.test");
  expect(urls).toEqual({ n2: "http://new.test", n3: "http://n3.test" });
  // An unrelated membership change.
  follow({ n1: "http://n1.test", n2: "http://old.test" });
  expect(urls).toEqual({ n2: "http://new.test" });
  follow({ n1: "http://n1.test", n2: "http://newer.test" });
  expect(urls).toEqual({ n2: "http://newer.test" });
});

test("a member that moves back to its configured address is reached at that address", () => {
  follow({ n1: "http://n1.test", n2: "http://n2.test" });
  meet("n2", "http://other.test");
  meet("n2", "http://n2.test");
  expect(urls).toEqual({ n2: "http://n2.test" });
});

test("listeners are notified only when an address changes", () => {
  follow({ n1: "http://n1.test", n2: "http://n2.test" });
  expect(notifications).toBe(1);
  meet("n2", "http://n2.test");
  meet("n1", "http://elsewhere.test");
  expect(notifications).toBe(1);
  meet("n4", "http://n4.test");
  meet("n4", "http://n4.test");
  expect(notifications).toBe(2);
});

test("only the latest sixteen addresses of non-members are kept", () => {
  follow({ n1: "http://n1.test", n2: "http://n2.test" });
  for (let at = 0; at < 20; at++) meet(`x${at}`, `http://x${at}.test`);
  expect(Object.keys(urls).sort()).toEqual(
    ["n2", ...Array.from({ length: 16 }, (_, at) => `x${at + 4}`)].sort(),
  );
});

test("the limit on stored addresses does not apply to members that moved", () => {
  const ids = Array.from({ length: 20 }, (_, at) => `m${at}`);
  follow(Object.fromEntries(ids.map((id) => [id, `http://${id}.old`])));
  for (const id of ids) meet(id, `http://${id}.new`);
  expect(Object.values(urls).every((url) => url.endsWith(".new"))).toBe(true);
  expect(peers.moved.map(({ id }) => id)).toEqual(ids);
});

describe("a member with alternative addresses suggested by peers", () => {
  const [old, found, wrong] = ["http://old.test", "http://found.test", "http://wrong.test"];
  const n2 = "n2" as NodeId;

  beforeEach(() => {
    follow({ n1: "http://n1.test", n2: old });
    peers.suggest(n2, wrong);
    peers.suggest(n2, found);
  });

  test("is tried at each address in rotation", () => {
    const tried = Array.from({ length: 5 }, () => {
      const { n2: url } = urls;
      peers.tryNextAddress(n2);
      return url;
    });
    expect(tried).toEqual([old, wrong, found, old, wrong]);
  });

  test("loses an address where a different node responds, unless it has no other", () => {
    peers.tryNextAddress(n2);
    peers.dropAddress(n2);
    expect(urls).toEqual({ n2: found });
    peers.tryNextAddress(n2);
    peers.tryNextAddress(n2);
    expect(urls).toEqual({ n2: found });
    peers.dropAddress(n2);
    peers.dropAddress(n2);
    expect(urls).toEqual({ n2: old });
  });

  test("is reached at its advertised address once it sends a request", () => {
    peers.tryNextAddress(n2);
    meet("n2", found);
    expect(urls).toEqual({ n2: found });
    peers.tryNextAddress(n2);
    expect(urls).toEqual({ n2: found });
    expect(peers.moved).toEqual([{ id: "n2", peerUrl: found }]);
  });

  test("is reached at a newly configured address, regardless of suggestions", () => {
    peers.tryNextAddress(n2);
    follow({ n1: "http://n1.test", n2: "http://agreed.test" });
    peers.tryNextAddress(n2);
    expect(urls).toEqual({ n2: "http://agreed.test" });
    expect(peers.moved).toEqual([]);
  });

  test("ignores a suggestion that is not a URL", () => {
    peers.suggest(n2, "no URL");
    expect(peers.get(n2)?.candidates).toEqual([old, wrong, found]);
  });

  test("has at most four addresses, and suggestions for non-members are ignored", () => {
    for (let at = 0; at < 9; at++) peers.suggest(n2, `http://x${at}.test`);
    const tried = Array.from({ length: 9 }, () => {
      peers.tryNextAddress(n2);
      return urls["n2"];
    });
    expect(new Set(tried)).toEqual(new Set([old, wrong, found, "http://x8.test"]));
    peers.suggest("n9" as NodeId, found);
    peers.tryNextAddress("n9" as NodeId);
    expect(Object.keys(urls)).toEqual(["n2"]);
  });
});

/** A process of n2 with this data directory. Old versions send a start count of 0. */
function n2(incarnation: string, start = 0) {
  return { from: "n2" as NodeId, incarnation, start };
}

/** A configuration in which `n2` was added by the entry `since`. */
function withEpoch(since: number): Configuration {
  const founded = members({ n1: "http://n1.test", n2: "http://n2.test" });
  const lived = founded.members.map((each) => {
    return each.id === "n2" ? { ...each, epoch: asIndex(since) } : each;
  });
  return { ...founded, members: lived };
}

describe("a member's epoch (the index of the entry that added it)", () => {
  const epoch = () => peers.get("n2" as NodeId)?.epoch ?? null;
  const meetAtEpoch = (since: number) => meet("n2", "http://n2.test", since);

  test("is null for an unknown name", () => {
    follow({ n1: "http://n1.test" });
    expect(epoch()).toBeNull();
  });

  test("is 0 for an initial member", () => {
    follow({ n1: "http://n1.test", n2: "http://n2.test" });
    expect(epoch()).toBe(0);
  });

  test("comes from the configuration, and is kept after removal", () => {
    peers.applyConfiguration(withEpoch(7), withEpoch(7));
    expect(epoch()).toBe(7);
    follow({ n1: "http://n1.test" });
    expect(epoch()).toBe(7);
  });

  test("comes from the latest configuration, even if that is uncommitted", () => {
    peers.applyConfiguration(withEpoch(9), withEpoch(7));
    expect(epoch()).toBe(9);
  });

  test("is the highest value seen, regardless of the order of updates", () => {
    meetAtEpoch(9);
    meetAtEpoch(7);
    expect(epoch()).toBe(9);
    peers.applyConfiguration(withEpoch(7), withEpoch(7));
    expect(epoch()).toBe(9);
    peers.applyConfiguration(withEpoch(11), withEpoch(11));
    expect(epoch()).toBe(11);
  });
});

test("a hello call fetches the client URL, and tries the next address on failure", async () => {
  const n2 = "n2" as NodeId;
  follow({ n1: "http://n1.test", n2: "http://old.test" });
  peers.suggest(n2, "http://new.test");
  await peers.probeLiveness(n2);
  expect(urls).toEqual({ n2: "http://new.test" });
  expect(peers.get(n2)?.clientUrl).toBe(null);
  reply = { clientUrl: "http://clients.test" };
  await peers.probeLiveness(n2);
  expect(urls).toEqual({ n2: "http://new.test" });
  expect(peers.get(n2)?.clientUrl).toBe("http://clients.test");
});

describe("detecting another process with the same name", () => {
  let now = 0;

  beforeEach(() => {
    now = 1_000;
    vi.spyOn(performance, "now").mockImplementation(() => now);
    peers.listen();
  });

  test("if no request has arrived, the idle time counts from when the peer port opened", () => {
    now += 70;
    expect(peers.silentMs(n2("new"))).toBe(70);
  });

  test("a process's own requests do not count as another process's activity", () => {
    now += 70;
    peers.recordRequest(n2("new"));
    now += 5;
    expect(peers.silentMs(n2("new"))).toBe(75);
    expect(peers.silentMs(n2("old"))).toBe(5);
  });

  test("two processes that send requests alternately detect each other", () => {
    for (let turn = 0; turn < 3; turn++) {
      peers.recordRequest(n2("a"));
      now += 10;
      peers.recordRequest(n2("b"));
      now += 10;
      expect(peers.silentMs(n2("a"))).toBe(10);
      expect(peers.silentMs(n2("b"))).toBe(20);
    }
  });

  test("a process that gets a new incarnation during recovery is not a second process", () => {
    peers.recordRequest(n2("a", 7));
    now += 10;
    expect(peers.silentMs(n2("b", 7))).toBe(10);
    peers.recordRequest(n2("b", 7));
    now += 10;
    expect(peers.silentMs(n2("b", 7))).toBe(20);
    expect(peers.silentMs(n2("b", 8))).toBe(10);
  });
});
