/** The Debian package of `make release`, in a container with systemd. */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { GenericContainer, type StartedTestContainer } from "testcontainers";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { buildDebian } from "../../dev/release/debian.ts";
import { type Architecture, buildExecutable } from "../../dev/release/executable.ts";
import { until } from "../support/until.ts";
import { engineMissing } from "./engine.ts";

const IMAGE = "quorate-systemd:test";

/** A container whose first process is systemd. */
class Machine extends GenericContainer {
  constructor(deb: string) {
    super(IMAGE);
    Object.assign(this.hostConfig, { CgroupnsMode: "private" });
    this.withAddedCapabilities("SYS_ADMIN")
      .withSecurityOpt("seccomp=unconfined", "apparmor=unconfined")
      .withTmpFs({ "/run": "", "/run/lock": "" })
      .withCopyFilesToContainer([{ source: deb, target: "/quorate.deb" }]);
  }
}

const arch = process.arch as Architecture;
const folder = mkdtempSync(join(tmpdir(), "quorate-release-"));
let executable: string;

beforeAll(async () => {
  executable = await buildExecutable(folder, { arch, node: process.execPath });
});
afterAll(() => rmSync(folder, { recursive: true }));

const dpkgMissing = spawnSync("dpkg-deb", ["--version"]).status === 0 ? null : "no dpkg-deb";
const missing = dpkgMissing ?? engineMissing;

describe.skipIf(missing !== null)(missing ?? "the Debian package", () => {
  let machine: StartedTestContainer;
  beforeAll(async () => {
    const deb = buildDebian(folder, { executable, arch, licenses: "", time: 0 });
    const context = join(import.meta.dirname, "systemd");
    await GenericContainer.fromDockerfile(context).build(IMAGE, { deleteOnExit: false });
    machine = await new Machine(deb).start();
  });
  afterAll(() => machine?.stop());

  /** Runs a script in the container, and returns its output. Fails if the script fails. */
  async function runInContainer(script: string): Promise<string> {
    const { exitCode, output } = await machine.exec(["bash", "-ec", script]);
    expect(exitCode, `${script}: ${output}`).toBe(0);
    return output.trim();
  }
  const reads = async (value: string) => {
    const { stdout } = await machine.exec(["quorate", "get", "greeting", "--raw"]);
    return stdout === value;
  };

  test("installs a service that can be upgraded and completely removed", async ({ skip }) => {
    // systemd exits immediately if it is not permitted to manage cgroups.
    const state = () => {
      const asked = machine.exec(["systemctl", "is-system-running"]);
      return asked.then(({ output }) => /running|degraded/.exec(output)?.[0] ?? null, String);
    };
    const begun = await until("systemd has started or failed", state);
    skip(!/^(running|degraded)$/.test(begun), `systemd does not run in a container: ${begun}`);

    await runInContainer("dpkg -i /quorate.deb");
    expect((await machine.exec(["systemctl", "is-active", "quorate"])).output).toMatch("inactive");
    await runInContainer("install -d -o quorate /mnt/backups");
    await runInContainer("echo QUORATE_BACKUP_TO=/mnt/backups >> /etc/quorate/quorate.conf");
    await runInContainer("echo QUORATE_BACKUP_EVERY=2s >> /etc/quorate/quorate.conf");
    await runInContainer("systemctl enable --now quorate");
    const isWritten = async () => {
      return (await machine.exec(["quorate", "put", "greeting", "hello"])).exitCode === 0;
    };
    await until("the service accepts writes", isWritten);
    await until("there is a backup", async () =>
      /\.backup$/m.test(await runInContainer("ls /mnt/backups")),
    );
    await runInContainer("test $(stat --format %U /run/quorate) = quorate");
    const processId = "systemctl show --property MainPID --value quorate";
    const first = await runInContainer(processId);
    await runInContainer("systemctl reload quorate");
    await runInContainer("echo QUORATE_VALUE_BYTES=2048 >> /etc/quorate/quorate.conf");
    expect(await runInContainer(processId)).toBe(first);

    // Reinstalling acts as an upgrade: settings and data stay, and the service restarts.
    await runInContainer("dpkg -i /quorate.deb");
    expect(await runInContainer(processId)).not.toBe(first);
    await until("the data is readable after the upgrade", () => reads("hello"));
    await runInContainer("journalctl --unit quorate | grep --quiet 'value-bytes 2048'");

    await runInContainer(`kill -9 $(${processId})`);
    await until("the service restarts after a crash", () => reads("hello"));

    const traces = "find / -xdev -name '*quorate*' ! -path '/proc/*' ! -path '/var/lib/dpkg/*'";
    await runInContainer("dpkg --remove quorate && dpkg -i /quorate.deb");
    await until("the service runs after a reinstall", () => reads("hello"));

    await runInContainer("dpkg --remove quorate && rm -r /mnt/backups");
    const enabled = "/etc/systemd/system/multi-user.target.wants/quorate.service";
    const kept = ["/etc/quorate", "/etc/quorate/quorate.conf", enabled, "/var/lib/quorate"];
    const left = (await runInContainer(traces))
      .split("\n")
      .filter((path) => path !== "/quorate.deb");
    expect(left.sort()).toEqual([...kept, "/var/log/quorate"]);
    await runInContainer("dpkg --purge quorate");
    expect(await runInContainer(traces)).toBe("/quorate.deb");
    expect((await machine.exec(["getent", "passwd", "quorate"])).exitCode).toBe(2);
  });
});
