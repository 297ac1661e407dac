/** The commands and the unit of docs/FOLDERS.md work as the page says. */
import { execFile, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { CliFixture } from "../cli/fixture.ts";
import { filesOf, writeFiles } from "../cli/folders/files.ts";
import { printed } from "../cli/run.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { Certificates } from "../support/certificates.ts";
import { isProxyMissing } from "../support/example-proxy.ts";
import { cleanEnv } from "../support/node-process.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";
import { blocksOf, stepsOf, textOf, withoutTimes, withQuorate } from "./manual.ts";

const page = textOf("docs/FOLDERS.md");
const [unit] = blocksOf(page, "ini");

/** The arguments of the unit's command for another folder, without and with its program. */
function unitCommand(folder: string) {
  const line = /^ExecStart=quorate (.*)$/m.exec(unit)[1].replace("/etc/nginx/web", folder);
  const wordsOf = (text: string) =>
    text.match(/'[^']*'|\S+/g).map((word) => word.replaceAll("'", ""));
  const [pull, program] = line.split(" -- ").map(wordsOf);
  return { pull, program };
}

test("the examples of the guide print the documented output", async () => {
  const cli = await CliFixture.start();
  onTestFinished(() => cli.end());
  const folder = temporaryFolder();
  const steps = blocksOf(page, "console").flatMap(stepsOf);
  expect(steps.length).toBeGreaterThan(6);
  for (const { command, output } of steps) {
    const adapted = command.replace(/^quorate/, `$& -o table -e ${cli.endpoints}`);
    const script = withQuorate(folder, adapted);
    const { stdout, stderr } = await promisify(execFile)("bash", ["-ec", script], {
      env: cleanEnv(),
    });
    const shown = (stderr + stdout).replaceAll(` --endpoints ${cli.endpoints}`, "");
    expect(withoutTimes(shown.trim()), command).toBe(withoutTimes(output));
  }
});

test("over TLS, CI needs rights only to the prefix, and the unit only to read it", async () => {
  const certificates = await Certificates.make(join(temporaryFolder(), "certs"), ["n1"]);
  const settings = certificates.forClients("n1");
  const cli = await CliFixture.start({ size: 1, stopped: true, settings });
  onTestFinished(() => cli.end());
  cli.cluster.members[0].start();
  const tls = {
    QUORATE_ENDPOINTS: cli.endpoints.replace("http://127.0.0.1", "https://localhost"),
    QUORATE_CACERT: certificates.file("ca.crt"),
  };
  await until("the node is ready", async () => (await cli.call(["list"], { env: tls })).code === 0);
  printed(await cli.run(["auth", "enable"], { env: tls, input: "secret\n" }));
  const root = { env: { ...tls, QUORATE_USER: "root:secret" } };
  const userWith = async (name: string, right: string) => {
    printed(await cli.call(["role", "set", name, right, "web/"], root));
    printed(await cli.call(["user", "set", name, "--role", name], root));
    const { stdout } = await cli.call(["token", "create", "--for", name, "--raw"], root);
    return { env: { ...tls, QUORATE_TOKEN: stdout.trim() } };
  };
  const [ci, host] = [await userWith("ci", "--read-write"), await userWith("host", "--read")];
  // A number could be the name of a lock, which a pull looks up in another API.
  const files = { "site.conf": "1", "ports/80": "1" };
  const push = ["push", writeFiles(temporaryFolder(), files), "web/", "--delete"];
  expect((await cli.call([...push, "--dry-run", "--diff"], host)).code).toBe(0);
  expect((await cli.call([...push, "--yes"], host)).stderr).toContain("PERMISSION_DENIED");
  expect(printed(await cli.call([...push, "--yes"], ci))).toMatchObject({ created: 2 });
  const [live, copy] = [temporaryFolder(), temporaryFolder()];
  const service = cli.start(unitCommand(live).pull, host);
  await service.printed('"created":2');
  expect((await cli.call(["pull", "web/", copy], host)).code).toBe(0);
  expect([filesOf(live), filesOf(copy)]).toEqual([files, files]);
  printed(await cli.call(["role", "set", "host", "--read", "other/"], root));
  expect(await service.ended).toMatchObject({ code: 3 });
  expect(filesOf(live)).toEqual(files);
});

/** Starts an nginx whose server includes the files in `web`. Returns a PATH that selects it. */
async function startNginx(folder: string, port: number): Promise<string> {
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => {
    return `${name}_temp_path ${folder}/${name};`;
  });
  const server = `server { listen 127.0.0.1:${port}; include ${folder}/web/*.conf; }`;
  // In a user namespace, root is the only user who can own the temporary folders.
  const user = process.getuid?.() === 0 ? "user root;" : "";
  const main = `daemon off; ${user} pid ${folder}/pid; events {}`;
  const file = join(folder, "nginx.conf");
  writeFileSync(file, `${main} http { access_log off; ${paths.join(" ")} ${server} }`);
  const options = ["-e", "stderr", "-c", file];
  const nginx = spawn("nginx", options, { stdio: "ignore" });
  const exited = once(nginx, "exit");
  onTestFinished(async () => {
    nginx.kill("SIGTERM");
    await exited;
  });
  await until("nginx has started", () => existsSync(join(folder, "pid")));
  const script = `#!/bin/sh\nPATH='${process.env["PATH"]}' exec nginx ${options.join(" ")} "$@"\n`;
  const bin = temporaryFolder();
  writeFileSync(join(bin, "nginx"), script, { mode: 0o755 });
  return `${bin}:${process.env["PATH"]}`;
}

test.skipIf(isProxyMissing("nginx"))(
  "nginx follows two pushes and an undo, while the leader is killed",
  async () => {
    const cli = await CliFixture.start({ size: 3 });
    onTestFinished(() => cli.end());
    const [folder, source, [port]] = [temporaryFolder(), temporaryFolder(), await freePorts(1)];
    const PATH = await startNginx(folder, port);
    const { pull, program } = unitCommand(join(folder, "web"));
    // The leader is first, so that its death also ends the watch.
    const leader = await cli.cluster.leader();
    const env = { QUORATE_ENDPOINTS: `${leader.url},${cli.endpoints}`, QUORATE_TIMEOUT: "30s" };
    const service = cli.start([...pull, "--", ...program], { env: { ...env, PATH } });
    const serves = (text: string) =>
      until(`nginx serves ${text}`, async () => {
        const headers = { connection: "close" };
        return (await (await fetch(`http://127.0.0.1:${port}/`, { headers })).text()) === text;
      });
    // nginx refuses one file without the other, as each revision has its own variable.
    const push = async (colour: string, more = "") => {
      const files = { "a.conf": `set $${colour} ${colour};`, "b.conf": `return 200 $${colour};` };
      writeFiles(source, { ...files, "c.conf": more });
      return printed(await cli.call(["push", source, "web/", "--delete", "--yes"], { env }));
    };
    const undo = ({ undo: command }) =>
      cli.call([...command.split(" ").slice(1), "--yes"], { env });

    await push("blue");
    await serves("blue");
    await leader.kill();
    const green = await push("green");
    await serves("green");
    leader.start();
    await cli.cluster.ready();
    await (await cli.cluster.leader()).kill();
    expect((await undo(green)).code).toBe(0);
    await serves("blue");
    expect(service.stderr).not.toContain("exited with code");

    // `nginx -s reload` alone reports success for a zone that does not exist.
    const broken = await push("red", "limit_req zone=missing;");
    await until("the reload fails", () => service.stderr.includes("exited with code 1"));
    await serves("blue");
    await undo(broken);
    await until("it succeeds", () => !existsSync(join(folder, "web", ".quorate-pending")));
    service.signal("SIGTERM");
    expect(unit).toContain(`SuccessExitStatus=${(await service.ended).code}`);
  },
);

test.skipIf(spawnSync("systemd-analyze", ["--version"]).status !== 0)(
  "systemd accepts the unit",
  () => {
    const file = join(temporaryFolder(), "pull-web.service");
    writeFileSync(file, `${unit.replace("ExecStart=quorate", "ExecStart=true")}\n`);
    const { status, stderr } = spawnSync("systemd-analyze", ["verify", file], { encoding: "utf8" });
    expect([status, stderr.includes("pull-web")]).toEqual([0, false]);
  },
);
