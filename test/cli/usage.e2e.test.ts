/** Usage errors and help texts of the command line. */
import { expect, test } from "vitest";
import { inProcess } from "./in-process.ts";
import { CliProcess } from "./run.ts";

const UNREACHABLE_URL = "http://127.0.0.1:1";
const OTHER_UNREACHABLE_URL = "http://127.0.0.1:2";

test.each([
  [["serve", "--heartbeet-ms", "50"], "unknown option '--heartbeet-ms'"],
  [["serve", "--heartbeat-ms"], "argument missing"],
  [["serve", "--heartbeat-ms", "fast"], '--heartbeat-ms cannot be "fast": use a whole number'],
  [["serve", "--heartbeat-ms", "200"], "--election-ms 500 is too short for --heartbeat-ms 200"],
  [["serve", "--config", "/nowhere.json"], "cannot read --config /nowhere.json"],
  [["serve", "now"], "too many arguments"],
  [["sreve"], "unknown command 'sreve'"],
  [["get"], "missing required argument 'key'"],
  [["put", "a"], "missing required argument 'value'"],
  [
    ["get", "a", "--endpoints", "4001"],
    "An endpoint must be a URL such as http://127.0.0.1:4001, not 4001.",
  ],
  [["get", ""], "It must not be empty."],
  [["get", "a", "--timeout", "5x"], "Use a duration such as 500ms, 30s or 5m."],
  [["get", "a", "--timeout", "1h"], "Use a duration from 1ms to 5m."],
  [["get", "a", "--revision", "-1"], "Use a whole number from 1."],
  [["get", "a", "--consistency", "weak"], "Allowed choices are linearizable, lease, stale."],
  [["member", "add", "n4"], "missing required argument 'peer-url'"],
  [["member", "add", "n4", "10.0.0.4"], "Use a URL such as http://10.0.0.4:5001."],
  [["member", "remove", "n 4"], "Use 1-128 characters of A-Z a-z 0-9 . _ -"],
  [["member", "replace", "n1", "n1"], "the old and the new member must be different"],
  [["member", "lsit"], "unknown command 'lsit' (Did you mean list?)"],
  [["leader", "transfer", ""], "Use 1-128 characters of A-Z a-z 0-9 . _ -"],
  [["put", "a", "1", "--ttl", "1ms"], "Use a duration from 100ms to 36600d."],
  [["put", "a", "1", "--ttl", "1s", "--lease", "1"], "cannot be used with option '--lease <id>'"],
  [["put", "a", "1", "--if-version", "1.5"], "Use a whole number from 0."],
  [["put", "a", "1", "--if-revision", "-1"], "Use a whole number from 0."],
  [["increment", "a", "1e3"], "Use a whole number."],
  [["increment", "a", "9007199254740992"], "Use a whole number."],
  [["del"], "specify exactly one of a key, --prefix and --all"],
  [["del", "a", "--prefix", "b"], "specify exactly one of a key, --prefix and --all"],
  [["del", "--prefix", "b", "--all"], "cannot be used with option '--all'"],
  [["del", "--prefix", ""], "It must not be empty."],
  [["list", "--limit", "0"], "Use a whole number from 1."],
  [["list", "--count", "--limit", "1"], "cannot be used with option '--limit <n>'"],
  [["watch"], "specify either a key or --prefix"],
  [["watch", "a", "--prefix", "b"], "specify either a key or --prefix"],
  [["watch", "a", "ls"], "specify the program after --"],
  [["watch", "a", "--since", "1", "--initial"], "cannot be used with option '--since <revision>'"],
  [["watch", "a", "--events", "put,set"], "Use put, delete and expire"],
  [["watch", "a", "--initial", "--events", "delete"], "add put to --events"],
  [["lock", "a"], "specify the program after --, as in: quorate lock a -- make deploy"],
  [["lock", "a", "ls"], "specify the program after --"],
  [["lock", "", "--", "ls"], "It must not be empty."],
  [["lock", "a", "--wait", "long", "--", "ls"], "such as 0s, 30s or 5m, or forever."],
  [["lock", "a", "--ttl", "soon", "--", "ls"], "Use a duration such as 500ms, 30s or 5m."],
  [["lease", "grant"], "missing required argument 'ttl'"],
  [["lease", "renew", "x"], "Use a whole number from 1."],
  [["lease", "grnat"], "unknown command 'grnat' (Did you mean grant?)"],
  [["backup"], "missing required argument 'file'"],
  [["import", "json"], "missing required argument 'file'"],
  [["import", "keys.jsonl"], "unknown command 'keys.jsonl'"],
  [["restore"], "missing required argument 'file'"],
  [["restore", "b", "--name", "no name"], "use 1-128 characters of A-Z a-z 0-9 . _ -"],
  [["recover"], "add --i-accept-data-loss"],
  [["inspect"], "missing required argument 'data-dir'"],
  [["inspect", "n1", "--from", "0"], "Use a whole number from 1."],
  [["txn", "--file", "/nowhere.json"], "cannot read --file /nowhere.json"],
])("%j fails with a usage error", async (args, expected) => {
  const { code, stdout, stderr } = await inProcess(args);
  expect(stderr).toContain(expected);
  expect(stderr).toMatch(/^quorate: /);
  expect(stdout).toBe("");
  expect(code).toBe(2);
});

test("a misspelled option gets a one-line error with a suggestion", async () => {
  const { stderr } = await inProcess(["serve", "--electoin-ms", "500"]);
  expect(stderr).toBe("quorate: unknown option '--electoin-ms' (Did you mean --election-ms?)\n");
});

test.each([
  [["put", "color", "red", "green"], 'color, red, green. Put quotes around the value: "red green"'],
  [["get", "a", "b"], "but got 2: a, b. Usage: quorate get [options] <key>"],
  [["lease", "grant"], "'ttl'; usage: quorate lease grant [options] <ttl>"],
  [["get", "--prefix", "app/"], "unknown option '--prefix'; use quorate list <prefix>"],
  [["role", "set", "app"], "specify --read, --write, --read-write, --all-keys or --operator"],
  [["watch", "app/", "--prefix"], "argument missing; it takes the prefix, as in --prefix app/"],
])("%j gets a hint on the correct usage", async (args, advice) => {
  expect((await inProcess(args)).stderr.endsWith(`${advice}\n`)).toBe(true);
});

test("an unknown command without a suggestion refers to --help", async () => {
  const { stderr } = await inProcess(["import", "keys.jsonl"]);
  expect(stderr).toBe("quorate: unknown command 'keys.jsonl'; see --help\n");
});

test("setting both QUORATE_USER and QUORATE_TOKEN is a usage error", async () => {
  const env = { QUORATE_USER: "ann:secret", QUORATE_TOKEN: "quorate_x" };
  const { code, stderr } = await inProcess(["get", "a"], { env });
  expect(stderr).toBe("quorate: QUORATE_USER and QUORATE_TOKEN are both set: unset one of them\n");
  expect(code).toBe(2);
});

test("the error for an invalid environment variable names the variable", async () => {
  const { code, stderr } = await inProcess(["serve"], { env: { QUORATE_ELECTION_MS: "1" } });
  expect(stderr).toMatch(/^quorate: QUORATE_ELECTION_MS cannot be "1"/);
  expect(code).toBe(2);
});

const commands = "serve,get,put,del,list,increment,watch,txn,lock,status,lease,member,leader";
const ofLeases = ["grant", "renew", "revoke", "get", "keep-alive"].map((name) => `lease ${name}`);
const ofMembers = ["list", "add", "remove", "promote", "demote", "move", "replace"].map(
  (name) => `member ${name}`,
);
const inGroups = [...ofLeases, ...ofMembers, "leader show", "leader transfer"];

test.each(
  [[], ...[...commands.split(","), ...inGroups].map((words) => words.split(" "))].map((words) => [
    [...words, "--help"],
  ]),
)("%j prints help", async (args) => {
  const { code, stdout, stderr } = await inProcess(args);
  expect(stdout).toContain("Usage: quorate");
  if (args.length > 1) expect(stdout).toContain("Examples:");
  if (args[0] === "watch" || args[0] === "lock") expect(stdout).toContain(" -- ");
  expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
});

test.each([["serve", "--help"], ["--version"]])(
  "%s exits with 0 if standard output is closed",
  async (...args) => {
    const running = new CliProcess(args);
    running.closeOutput();
    expect(await running.ended).toEqual({ code: 0, stdout: "", stderr: "" });
  },
);

test("the help of serve shows a setting with its variable and default", async () => {
  const { stdout } = await inProcess(["serve", "--help"]);
  const words = stdout.replace(/\s+/g, " ");
  expect(words).toContain("--client-listen <host:port,…>");
  expect(words).toContain("(default: 127.0.0.1:4001, env: QUORATE_CLIENT_LISTEN)");
});

test.each([
  ["get", "a"],
  ["put", "a", "1"],
  ["del", "a"],
  ["increment", "a"],
  ["list"],
  ["watch", "a", "--timeout", "1s"],
  ["lock", "a", "--wait", "0s", "--timeout", "1s", "--", "pwd"],
  ["lease", "grant", "10s"],
])("%s exits with 3 (not applied) if all endpoints refuse connections", async (...args) => {
  const env = { QUORATE_ENDPOINTS: `${UNREACHABLE_URL},${OTHER_UNREACHABLE_URL}` };
  const { code, stdout, stderr } = await inProcess(args, { env });
  expect(stderr.match(/ECONNREFUSED/g)).toHaveLength(2);
  expect(stderr).toMatch(/; check that a node is running there, or set --endpoints\n$/);
  expect(stdout).toBe("");
  expect(code).toBe(3);
});
