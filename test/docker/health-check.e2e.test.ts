/** The image's health check in real containers, however their node was started. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { eventually } from "../support/until.ts";
import { engineMissing } from "./engine.ts";

const docker = (...args: string[]) => promisify(execFile)("docker", args);
const IMAGE = "quorate:test-health";
const SERVE = "quorate serve --client-listen";
const SOCKET = "--client-url http://localhost";
const NO_QUORUM = "--initial-cluster n1=http://127.0.0.1:5001,n2=http://127.0.0.1:5002";
const ENTRY_SCRIPT = `echo '#!/bin/sh
  export QUORATE_CLIENT_LISTEN=:6001
  exec quorate serve' >/data/entry; chmod +x /data/entry; exec /data/entry`;

/** Starts a container, and waits for a line of its log. */
async function start(command: string, options: readonly string[], line: string) {
  const variables = ["--env=QUORATE_INSECURE=true", "--env=QUORATE_DATA_DIR=/data/n1"];
  const all = ["--detach", "--read-only", "--entrypoint=sh", ...variables, ...options];
  const id = (await docker("run", ...all, IMAGE, "-c", command)).stdout.trim();
  onTestFinished(() => docker("rm", "--force", "--volumes", id));
  await eventually(async () => expect(JSON.stringify(await docker("logs", id))).toContain(line));
  return { id, check: () => docker("exec", id, "/opt/quorate/healthy.sh") };
}

describe.skipIf(engineMissing !== null)(engineMissing ?? "the health check", () => {
  beforeAll(() => docker("build", "--tag", IMAGE, `${import.meta.dirname}/../..`));

  test.for([
    ["an entry script", ENTRY_SCRIPT, []],
    ["an entry script under an init", ENTRY_SCRIPT, ["--init"]],
    ["sh -c", `port=6001; ${SERVE} localhost:$port; true`, []],
    ["sh -c under an init", `${SERVE} "$(hostname):6001"; true`, ["--init"]],
    ["another user", `setpriv --reuid 1000 ${SERVE} [::]:6001`, ["--user=0"]],
    ["a socket before a port", `${SERVE} unix:/data/s,:6001`, []],
    ["a port that the system chooses", `${SERVE} 127.0.0.1:0 ${SOCKET}`, []],
    ["a relative socket", `cd /data; ${SERVE} 'unix:a, b.sock' ${SOCKET}`, []],
    ["a socket with a long path", `${SERVE} unix:/data/${"s".repeat(100)} ${SOCKET}`, []],
    [
      "a configuration file",
      `echo '{"client-listen":":6001"}' >/data/c; quorate serve --config /data/c`,
      ["--env=QUORATE_CLIENT_LISTEN="],
    ],
    ["TLS from a flag", "quorate serve --auto-tls", []],
  ] as const)("passes for a ready node with %s", async ([, command, options]) => {
    const { check } = await start(command, options, "ready to serve");
    await eventually(() => expect(check()).resolves.toEqual({ stdout: "", stderr: "" }));
  });

  test.for([
    ["TLS from a variable", `quorate serve ${NO_QUORUM}`, ["--env=QUORATE_AUTO_TLS=true"]],
    ["etcd's flags", `etcd --name n1 --listen-peer-urls http://127.0.0.1:5001 ${NO_QUORUM}`, []],
  ] as const)("needs no quorum for a node with %s", async ([, command, options]) => {
    const { check } = await start(command, options, "waiting for");
    await expect(check()).resolves.toEqual({ stdout: "", stderr: "" });
  });

  test("fails for a node that refuses clients because TLS is its only protection", async () => {
    const options = ["--env=QUORATE_AUTO_TLS=true", "--env=QUORATE_INSECURE=false"];
    const { check } = await start("quorate serve", options, "--client-cert-auth");
    await expect(check()).rejects.toMatchObject({ stderr: expect.stringContaining("--insecure") });
  });

  test("fails without a ready node, even if another container on its network has one", async () => {
    const { id } = await start("quorate serve --peer-listen 127.0.0.1:7001", [], "ready to serve");
    const other = NO_QUORUM.replace("5001", "5003");
    for (const command of [
      `${SERVE} :6001 ${NO_QUORUM}`,
      `${SERVE} unix:/data/s ${SOCKET} --peer-listen 127.0.0.1:5003 ${other}`,
      "echo 'waiting for nothing'; sleep 600",
    ]) {
      const { check } = await start(command, [`--network=container:${id}`], "waiting for");
      await expect(check()).rejects.toMatchObject({ code: 1 });
    }
  });
});
