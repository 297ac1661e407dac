/** No command repeats a password or token from its arguments. */
import { join } from "node:path";
import type { Command } from "commander";
import { afterAll, beforeAll, expect, test } from "vitest";
import { formatChoices } from "../../src/cli/arguments/choices.ts";
import { createProgram } from "../../src/cli/program.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { LONG_TIMEOUTS } from "../support/stable-leader.ts";
import { CliFixture, UNREACHABLE_URL } from "./fixture.ts";
import { writeFiles } from "./folders/files.ts";
import { inProcess } from "./in-process.ts";
import { printed, quorate, type Result } from "./run.ts";

const SECRET = "hunter2";
const withLogin = (url: string, password = SECRET) => url.replace("//", `//root:${password}@`);
const LOCATION = `s3://bucket/prod?endpoint=${withLogin(UNREACHABLE_URL)}`;

let cli: CliFixture;
let login: string[];
beforeAll(async () => {
  cli = await CliFixture.start({ size: 1, settings: LONG_TIMEOUTS });
  printed(await cli.run(["auth", "enable"], { input: `${SECRET}\n` }));
  login = ["--endpoints", withLogin(cli.endpoints)];
});
afterAll(() => cli.end());

function expectHidden({ stdout, stderr }: Result, secret = SECRET): void {
  expect(stdout + stderr).not.toBe("");
  expect.soft(stdout + stderr).not.toContain(secret);
}

function commandsBelow({ commands }: Command): string[][] {
  return commands.flatMap((inner) => {
    const below = inner.commands.length === 0 ? [[]] : commandsBelow(inner);
    return below.map((names) => [inner.name(), ...names]);
  });
}

test.for([
  ["--endpoints", `root:${SECRET}@127.0.0.1:1`],
  [`--endpoints=${withLogin("ftp://127.0.0.1:1")}`],
  [`-e${UNREACHABLE_URL},${withLogin(UNREACHABLE_URL, `${SECRET}%`)}`],
  ["-e", withLogin(UNREACHABLE_URL, `${SECRET},${SECRET}`)],
  ["-e", withLogin(UNREACHABLE_URL, `${SECRET}/"@ #${SECRET}`)],
  [`--password=${SECRET}`],
  [`--token=${SECRET}'${SECRET}`],
  [`--usr=root:${SECRET}`],
  ["--timeout", `-uroot:${SECRET}`],
  [`-uroot:${SECRET}`, "--unknown"],
])("the usage error of every command hides the password in %j (%#)", async (words) => {
  // The arguments of the completion are unfinished commands, so it has no usage errors.
  const commands = commandsBelow(await createProgram()).filter(([name]) => name !== "complete");
  for (const names of commands) expectHidden(await inProcess([...names, ...words]));
});

test.for([
  ["user", "set", "ann", "--password", SECRET],
  ["auth", "enable", SECRET],
  ["put", "a", "1", "--user", "root", SECRET],
  ["get", "a", "--user", "root", SECRET],
  ["serve", "--root-password", "two", SECRET],
  ["serve", "--join", withLogin(UNREACHABLE_URL, `${SECRET}"${SECRET}`)],
  ["serve", "--initial-cluster", `n1=${withLogin(UNREACHABLE_URL)}`],
  ["etcd", "--advertise-client-urls", withLogin(UNREACHABLE_URL)],
  ["serve", "--peer-url", withLogin("ftp://host", `1/${SECRET}`)],
  ["serve", "--initial-cluster", withLogin(UNREACHABLE_URL, `1/${SECRET}`)],
  ["inspect", `s3://bucket?endpoint=${withLogin("ftp://host", `1/${SECRET}`)}`],
  ["member", "add", "n2", withLogin(UNREACHABLE_URL)],
  ["import", "etcd", "--from", `root:${SECRET}@127.0.0.1:1`],
  ["inspect", LOCATION.replace("http", "ftp")],
  ["restore", LOCATION.replace("prod", "%"), "--dry-run"],
])("the error of %s %s hides the password", async (args) => {
  expectHidden(await inProcess(args));
});

test.for([
  ["get", "a", `-p${SECRET}`],
  ["status", `root:${SECRET}`],
  ["push", "config", "app/", `QUORATE_USER=root:${SECRET}`],
  [`root:${SECRET}`, "get", "a"],
])("the error of a misplaced login hides the password (%#)", async (args) => {
  expectHidden(await inProcess(args));
});

test.for([
  ["get", "a", "--user", "TOKEN"],
  ["get", "a", "-e", "TOKEN@127.0.0.1:1"],
  ["push", "config", "app/", "QUORATE_TOKEN=TOKEN"],
  ["TOKEN", "get", "a"],
])("the error of a misplaced token hides it (%#)", async (words) => {
  const { token } = printed(await cli.call(["token", "create", ...login]));
  const args = words.map((word) => word.replace("TOKEN", token));
  expectHidden(await cli.run(args, { input: "" }), token);
});

test("an invalid QUORATE_ENDPOINTS is shown without its password", async () => {
  const env = { QUORATE_ENDPOINTS: `root:${SECRET}@127.0.0.1:1` };
  const { stderr } = await inProcess(["get", "a"], { env });
  expect(stderr).toContain("value 'root:…@127.0.0.1:1' from env");
  expect(stderr).not.toContain(SECRET);
});

test("a short password and a key that resembles a login leave a message intact", async () => {
  const { stderr } = await cli.call(["get", "user:ann@example.com", ...login]);
  expect(stderr).toContain("user:ann@example.com");
  const invalid = await inProcess(["get", "a", "--user", "e:e", "-e", "ftp://e:e@host"]);
  expect(invalid.stderr).toContain("argument 'ftp://e:…@host' is invalid. An endpoint must be");
});

test.for([
  "oci://registry.local:5000/app@sha256:abc",
  "oci://registry.local/app:1.2@sha256:abc",
  "https://[::1]:8443/@ann",
  "ssh://git@host:22/repository@main",
  "https://host?at=12:00&to=ann@example.com",
  "user:ann@example.com",
])("the key or path %s stays intact in a message", async (name) => {
  const endpoints = `--endpoints=${login[1]}`;
  expect((await cli.call(["get", endpoints, name])).stderr).toContain(`no key ${name}`);
  const { stderr } = await cli.call(["undo", "a", "--to", "1", "--yes", endpoints, "--from", name]);
  expect(stderr).toContain(name);
});

test("a token that is given instead of its id is not repeated", async () => {
  const { token } = printed(await cli.call(["token", "create", ...login]));
  expectHidden(await cli.call(["token", "revoke", token, ...login]), token);
});

test.for(["table", "json", "raw"])("no output as %s has an endpoint's password", async (format) => {
  const folder = writeFiles(join(temporaryFolder(), "source"), { a: format });
  const unreachable = ["-e", withLogin(UNREACHABLE_URL), "--timeout", "100ms"];
  for (const args of [
    ["push", folder, "web/", "--yes", ...login],
    ["undo", "web/", "--to", "1", "--yes", ...login],
    ["put", "web/a", "1", ...login],
    ["del", "--prefix", "web/", ...login],
    ["status", ...login],
    ["top", ...login],
    ["status", ...unreachable],
    ["export", ...unreachable],
    ["import", "etcd", "--from", withLogin(UNREACHABLE_URL), ...unreachable],
  ]) {
    expectHidden(await cli.call([...args, "--output", format]));
  }
});

test("the printed undo names the endpoint's user, and asks for the password", async () => {
  const { revision } = printed(await cli.call(["put", "again/a", "1", ...login]));
  const { undo } = printed(await cli.call(["del", "--prefix", "again/", ...login]));
  expect(undo).toBe(
    `quorate undo again/ --change ${Number(revision) + 1} --endpoints ${cli.endpoints} --user root`,
  );
  const undone = await quorate([...undo.split(" ").slice(1), "--yes"], { input: `${SECRET}\n` });
  expect(printed(undone)).toMatchObject({ created: 1 });
});

test.for([
  ["-e http://ann:secret@a,b:1", "-e http://a,b:1 --user ann"],
  ["-ehttp://ann%40x:secret@a/n1", "-e http://a/n1 --user ann@x"],
  ["--endpoints=http://ann:secret@a -u bob:secret", "--endpoints http://a -u bob"],
  ["--endpoints http://secret@a", "--endpoints http://a"],
  ["--root-password secret --name n1 --join-token=secret", "--name n1"],
  ["s3://b?endpoint=http://ann:secret@a", "'s3://b?endpoint=http://a'"],
])("a command that is offered as a choice repeats %s as %s", ([typed, shown]) => {
  const ambiguity = { argument: "b", choices: [{ label: "one", value: "b/1" }] };
  const text = formatChoices(`restore b ${typed}`.split(" "), ambiguity);
  expect(text).toBe(`For one:\n  quorate restore b/1 ${shown}\n`);
});

test("the log of a node has no password of a backup location", async () => {
  const env = { HOME: temporaryFolder(), AWS_EC2_METADATA_DISABLED: "true" };
  const flags = ["--backup-to", LOCATION, "--restore-from", LOCATION, "--root-password", SECRET];
  const ports = ["--client-listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0"];
  const urls = ["--client-url", UNREACHABLE_URL, "--peer-url", "http://127.0.0.1:2"];
  const node = cli.start(["serve", "--data-dir", env.HOME, ...flags, ...ports, ...urls], { env });
  await node.printed("--restore-from s3://bucket/prod");
  await node.kill();
  expectHidden(await node.ended);
});
