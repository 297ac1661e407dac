/** How Recent changes folds its rows. */
import { describe, expect, test } from "vitest";
import { foldRows, isBusy, repeatedChanges } from "../../../src/http/console/change-rows.js";

/** Makes rows, newest first, from changes such as "deleted a/b", which are oldest first. */
function rowsOf(changes: readonly string[]) {
  const rows = changes.map((change, at) => {
    const [what, key] = change.split(" ");
    return { revision: at + 1, key, what, keys: 1, names: [key] };
  });
  return rows.reverse();
}

function listed(changes: readonly string[]): string[] {
  const all = rowsOf(changes);
  const { rows } = foldRows(all, repeatedChanges(all));
  return rows.map(({ what, key, keys }) => `${what} ${key} ${keys}`).reverse();
}

const updates = (key: string, times: number): string[] => Array(times).fill(`updated ${key}`);
const deletes = (folder: string, names: string) =>
  Array.from(names, (name) => `deleted ${folder}${name}`);

describe("a key with many updates", () => {
  const isBusyAt = (times: number, periodMs: number) => {
    const all = rowsOf(updates("a", times));
    const timeOf = (revision: number) => new Date(revision * periodMs).toISOString();
    const known = new Map(all.map(({ revision }) => [revision, timeOf(revision)]));
    return repeatedChanges(all).some((own) => isBusy(own, known));
  };

  test("is busy if they come quickly, or if there are very many", () => {
    expect([isBusyAt(10, 30_000), isBusyAt(100, 3_600_000)]).toEqual([true, true]);
  });

  test("is not busy if it is only edited now and then", () => {
    expect([isBusyAt(9, 1_000), isBusyAt(99, 60_000)]).toEqual([false, false]);
  });
});

describe("keys that come and go", () => {
  const ids = Array.from({ length: 30 }, (_, at) => `a/${at}`);

  test("are folded while their lives overlap, but an update of one that stays is not", () => {
    const changes = ids.flatMap((key, at) => [`created a/new-${at}`, `expired ${key}`]);
    expect(listed([...changes, "updated a/new-3"])).toEqual(["updated a/new-3 1"]);
  });

  test("hide an expiry of several keys only if all of them come and go", () => {
    const all = rowsOf(ids.flatMap((key) => [`created ${key}`, `expired ${key}`]));
    const expiry = (revision: number, names: string[]) => {
      return { revision, key: "a/", what: "expired", keys: names.length, names };
    };
    all.unshift(expiry(101, ["a/1", "a/2"]), expiry(100, ["a/3", "a/config"]));
    const { rows } = foldRows(all, repeatedChanges(all));
    expect(rows.map(({ revision }) => revision)).toEqual([100]);
  });

  test("do not include a folder that was filled and then emptied", () => {
    const changes = ["created", "deleted"].flatMap((what) => ids.map((key) => `${what} ${key}`));
    expect(listed(changes).at(-1)).toBe("deleted a/ 30");
  });

  test("do not hide a series of deletes of older keys between them", () => {
    const visit = (key: string) => [`created ${key}-new`, `deleted ${key}-new`];
    const changes = ids.flatMap((key) => [`deleted ${key}`, ...visit(key)]);
    expect(listed(changes)).toEqual(["deleted a/ 30"]);
  });
});

describe("a series of deletes", () => {
  test("continues past changes of other folders, and past busy keys in its own", () => {
    const others = ["updated b/x", "deleted b/y", ...updates("a/beat", 10)];
    expect(listed([...deletes("a/", "12"), ...others, ...deletes("a/sub/", "34")])).toEqual([
      "updated b/x 1",
      "deleted b/y 1",
      "deleted a/ 4",
    ]);
  });

  test("ends at another change of its folder", () => {
    expect(listed([...deletes("a/", "12"), "created a/x", ...deletes("a/", "345")])).toEqual([
      "deleted a/1 1",
      "deleted a/2 1",
      "created a/x 1",
      "deleted a/ 3",
    ]);
  });

  test("never begins before the last update of a key that it deletes", () => {
    const changes = [...deletes("a/", "123"), ...updates("a/6", 10), ...deletes("a/", "456")];
    expect(listed(changes)).toEqual(["deleted a/ 3", "deleted a/ 3"]);
  });
});
