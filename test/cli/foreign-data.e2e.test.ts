/**
 * States what each command that writes may touch. The commands run in order, beside the data of
 * another team, whose names resemble theirs.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import { LONG_TIMEOUT } from "../client/fixtures.ts";
import { changesBetween, factsOf, runAll } from "./cluster-facts.ts";
import { CliFixture } from "./fixture.ts";

const TXN = JSON.stringify({ success: [{ put: { key: "app/txn", value: "1" } }] });
const DUMP = JSON.stringify({ key: "app/json", value: "1" });
const CONSUL_EXPORT = JSON.stringify([{ key: "app/consul", value: btoa("1") }]);

let cli: CliFixture;
let client: QuorateClient;

beforeAll(async () => {
  cli = await CliFixture.start();
  await runAll(
    cli,
    ...["app", "app0", "apple/a", "new", "new0"].map((key) => `put ${key} theirs`),
    "lease grant 1h",
    "put apple/leased theirs --lease 1",
    "put apple/deleted theirs",
    "del apple/deleted",
    "role set apple --read-write apple/ --operator",
    "user set anna --role apple",
    "quota set apple/ --keys 100 --bytes 1MB",
    "quota set app --keys 100 --bytes 1MB",
  );
  const signedOut = new QuorateClient({ endpoints: [cli.endpoints], ...LONG_TIMEOUT });
  await signedOut.users.enable("secret");
  await signedOut.close();
  const root = { user: "root", password: "secret" };
  client = new QuorateClient({ endpoints: [cli.endpoints], ...root, ...LONG_TIMEOUT });
  await client.users.createToken({ user: "anna", purpose: "theirs" });
});

afterAll(async () => {
  await client.close();
  await cli.end();
});

/** Replaces the words that stand for values that the cluster has chosen. */
async function argumentsOf(line: string): Promise<string[]> {
  const { revision } = await client.list({ limit: 1 });
  const token = (await client.users.tokens()).find(({ purpose }) => purpose === "first");
  return line.replace("LAST", String(revision)).replace("TOKEN", token?.id).split(" ");
}

test.for<[line: string, touched: string[], input?: string]>([
  ["put app/a 1", ["key app/a"]],
  ["increment app/a", ["key app/a"]],
  ["txn", ["key app/txn"], TXN],
  ["import json -", ["key app/json"], DUMP],
  ["import consul -", ["key app/consul"], CONSUL_EXPORT],
  ["del app/", []],
  ["del app/txn", ["key app/txn"]],
  ["del --prefix app/", ["key app/a", "key app/consul", "key app/json"]],
  ["undo --exact app/a --change LAST --yes", ["key app/a"]],
  ["put new/extra 1", ["key new/extra"]],
  ["copy app/ new/ --yes", ["key new/a"]],
  ["copy app/ new/ --delete --yes", ["key new/extra"]],
  ["undo new/ --to 1 --yes", ["key new/a"]],
  ["copy app/ new/ --move --yes", ["key app/a", "key new/a"]],
  ["undo app/ --change LAST --yes", ["key app/a"]],

  ["lease grant 1h", ["lease 2"]],
  ["put app/leased 1 --lease 2", ["key app/leased"]],
  ["lease renew 2", []],
  ["lease revoke 2", ["key app/leased", "lease 2"]],

  ["quota set app/ --keys 10", ["limit on keys of app/"]],
  ["quota set app/ --bytes 1MB", ["limit on bytes of app/"]],
  ["quota set app/ --keys 20", ["limit on keys of app/"]],
  ["quota set app/ --each-child --keys 5", ["limit on keys of each child of app/"]],
  ["quota set app/ --keys none", ["limit on keys of app/"]],
  ["quota set app/ --each-child --keys none", ["limit on keys of each child of app/"]],
  ["quota set app/ --each-child --bytes 1kB", ["limit on bytes of each child of app/"]],
  ["quota delete app/ --each-child", ["limit on bytes of each child of app/"]],
  ["quota set app/ --each-child --keys 5", ["limit on keys of each child of app/"]],
  ["quota delete app/", ["limit on bytes of app/", "limit on keys of each child of app/"]],

  ["role set app --read app/", ["role app"]],
  ["role grant app write new/", ["role app"]],
  ["role revoke app new/", ["role app"]],
  ["user set ann --role app", ["user ann"]],
  ["user set ann", []],
  ["user grant ann apple", ["user ann"]],
  ["user revoke ann apple", ["user ann"]],
  ["token create --for ann --purpose first", ["token first"]],
  ["token create --for ann --purpose second", ["token second"]],
  ["token revoke -- TOKEN", ["token first"]],
  ["role delete app", ["role app", "user ann"]],
  ["user delete ann", ["token second", "user ann"]],

  ["compact LAST", ["history"]],
])("%s touches %j, and nothing else", async ([line, touched, input = ""]) => {
  const before = await factsOf(client);
  const result = await cli.call(await argumentsOf(line), {
    input,
    env: { QUORATE_USER: "root:secret" },
  });
  expect(result).toMatchObject({ code: 0 });
  expect(changesBetween(before, await factsOf(client))).toEqual(touched);
});
