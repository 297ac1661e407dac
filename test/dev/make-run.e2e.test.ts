/** `make run` and its related targets, which start, kill, restart and stop a local cluster. */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync, renameSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { promisify } from "node:util";
import { beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { quorate } from "../cli/run.ts";
import { until } from "../support/until.ts";
import { make, MakeRun, ROOT, toolMissing } from "./make-run.ts";

// These tests start whole clusters while other test files run.
vi.setConfig({ testTimeout: 240_000, hookTimeout: 240_000 });

const run = promisify(execFile);

describe.skipIf(toolMissing !== null)(
  toolMissing ? `${toolMissing} is missing` : "make run",
  () => {
    /** The tests share this cluster, and depend on their order. */
    let running: MakeRun;
    beforeAll(async () => {
      running = await MakeRun.start();
      await running.ready();
    });

    test("kill-leader kills the leader, and start restarts it", async () => {
      expect(running.nodes()).toHaveLength(3);
      for (const name of ["n1", "n2", "n3"]) expect(running.output).toContain(`\n${name} | `);

      const [, killed] =
        /^(n\d) was the leader, and was killed/.exec(await make(running, "kill-leader")) ?? [];
      if (killed === undefined) throw new Error("no node was killed");
      expect(running.nodes()).toHaveLength(2);
      expect(await make(running, "start", "NODE=n9")).toBe("error: NODE must be one of n1, n2, n3");
      vi.stubEnv("NODE", "n9");
      expect(await make(running, "start")).toMatch(/^error: NODE must be/);
      vi.stubEnv("NODE", process.execPath);
      // NODE is passed as one argument, and is not interpreted by the shell.
      expect(await make(running, "start", "NODE=n1;kill $$$$ 'x'")).toMatch(/^error: NODE must be/);
      expect(await make(running, "start")).toBe(`${killed} is restarting with its data`);
      expect(await make(running, "start")).toBe("error: every node is running");
      expect(await make(running, "start", `NODE=${killed}`)).toBe(`error: ${killed} is running`);
      const url = `http://127.0.0.1:${running.clientPort + Number(killed.slice(1)) - 1}/readyz`;
      await until(
        "the node is ready",
        async () => (await fetch(url).catch(() => null))?.ok === true,
      );
    });

    test("start works after all nodes were killed", async () => {
      for (const line of running.nodes()) process.kill(Number.parseInt(line, 10), "SIGKILL");
      await until(
        "all nodes have exited",
        () => running.output.match(/exited: SIGKILL/g)?.length === 3,
      );
      expect((await make(running, "start")).match(/is restarting/g)).toHaveLength(3);
      for (const port of [0, 1, 2].map((at) => running.clientPort + at)) {
        const url = `http://127.0.0.1:${port}/readyz`;
        await until(
          "the node is ready",
          async () => (await fetch(url).catch(() => null))?.ok === true,
        );
      }
    });

    test("a port in use gives a one-line error, and leaves no node running", async () => {
      const second = await MakeRun.start({ clientPort: running.clientPort });
      expect(await second.exited).toBe(2);
      const port = `port ${running.clientPort} is in use: stop its process`;
      expect(second.output).toContain(`make run: ${port}`);
      expect(second.nodes()).toEqual([]);
    });

    test("a second run in the same directory is refused", async () => {
      const { stderr } = await run("make", ["run", ...running.variables], { cwd: ROOT }).catch(
        (error: { stderr: string }) => error,
      );
      expect(stderr).toContain("make run: the cluster is already running in another terminal");
      expect(running.nodes()).toHaveLength(3);
    });

    test("Ctrl-C stops all nodes", async () => {
      running.signal("SIGINT");
      await running.exited;
      expect(running.nodes()).toEqual([]);
      expect(running.output.match(/INFO: stopped/g)).toHaveLength(3);
      expect(running.output, "no verbose log lines").not.toMatch(/state=|--data-dir/);
      expect(await make(running, "kill-leader")).toBe(
        `no cluster is running in ${running.folder}: ` +
          "start make run in another terminal, or set DIR",
      );
    });

    test("the cluster restarts on different ports", async () => {
      running = await MakeRun.start({ folder: running.folder });
      await running.ready();
    });

    test("remove-node tries another node if one does not respond", async () => {
      expect(await make(running, "add-node")).toMatch(/^n4 is joining at /);
      const members = `http://127.0.0.1:${running.clientPort + 1}/v1/cluster/members/n4`;
      await until(
        "n4 is a voter",
        async () => ((await (await fetch(members)).json()) as { role: string }).role === "voter",
      );
      const n1 = running.nodes().find((line) => line.includes("--name n1 "));
      const pid = Number(n1?.trim().split(" ")[0]);
      process.kill(pid, "SIGSTOP");
      const said = await make(running, "remove-node", "NODE=n3");
      process.kill(pid, "SIGCONT");
      expect(said).toBe("n3 was removed, and its data was deleted");
    });

    test("killing make run with SIGKILL leaves no node running", async () => {
      running.signal("SIGKILL");
      await until("all nodes are gone", () => running.nodes().length === 0);
      await running.exited;
    });

    test("starting a node on another node's data directory gives a one-line error", async () => {
      rmSync(join(running.folder, "n1"), { recursive: true });
      renameSync(join(running.folder, "n2"), join(running.folder, "n1"));
      const other = await MakeRun.start({ folder: running.folder });
      expect(await other.exited).toBe(2);
      expect(other.output).toContain("belongs to node n2, not to n1");
      expect(other.output).toMatch(/make run: n\d could not start: see its last log line/);
      expect(other.nodes()).toEqual([]);
    });
  },
);

test.skipIf(toolMissing !== null)("a cluster with authentication can restart", async () => {
  let running = await MakeRun.start();
  const restart = async () => {
    running.signal("SIGINT");
    await running.exited;
    running = await MakeRun.start({ folder: running.folder });
    await running.ready();
  };
  await running.ready();
  const endpoint = `127.0.0.1:${running.clientPort}`;
  const args = ["auth", "enable", "-e", endpoint, "--timeout", "1m"];
  expect(await quorate(args, { input: "a long secret\n" })).toMatchObject({ code: 0 });
  await restart();
  expect(running.output).toContain("The cluster is ready; authentication is enabled");
  expect(await make(running, "kill-leader")).toContain("QUORATE_USER=root:<password> make run");
  vi.stubEnv("QUORATE_USER", "root:a long secret");
  onTestFinished(() => void vi.unstubAllEnvs());
  await restart();
  expect(await make(running, "add-node")).toMatch(/^n4 is joining at /);
  expect(await make(running, "kill-leader")).toMatch(/^n\d was the leader/);
  await running.end();
});

test.skipIf(toolMissing !== null)("make up passes CLIENT_PORT to the containers", async () => {
  const { stdout } = await run("make", ["--dry-run", "up", "CLIENT_PORT=6001"], { cwd: ROOT });
  const compose = readFileSync(join(ROOT, "docker-compose.yml"), "utf8");
  for (const [variable, port] of [
    ["CLIENT_PORT", 6001],
    ["CLIENT_PORT_2", 6002],
    ["CLIENT_PORT_3", 6003],
  ]) {
    expect(stdout).toContain(`${variable}=${port} `);
    expect(compose).toContain(`["127.0.0.1:\${${variable}:-${Number(port) - 2_000}}:4001"]`);
  }
});

test.skipIf(toolMissing !== null)("an invalid port gives a one-line error", async () => {
  const { stderr } = await run("make", ["run", "CLIENT_PORT=abc"], { cwd: ROOT }).catch(
    (error: { stderr: string }) => error,
  );
  expect(stderr).toContain("make run: CLIENT_PORT must be a port number such as 6001");
});

test.skipIf(toolMissing !== null)("a port used by another program is reported", async () => {
  const taken = createServer().listen(0, "127.0.0.1");
  await once(taken, "listening");
  const address = taken.address();
  const clientPort = typeof address === "object" && address !== null ? address.port : 0;
  const running = await MakeRun.start({ clientPort });
  expect(await running.exited).toBe(2);
  expect(running.output).toContain(`make run: port ${clientPort} is in use`);
  taken.close();
});
