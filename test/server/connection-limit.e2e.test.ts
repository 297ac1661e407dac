/** A real node applies its limit settings, and names them as the operator can set them. */
import { once } from "node:events";
import { connect } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { NodeProcess } from "../support/node-process.ts";
import { freePorts } from "../support/ports.ts";
import { eventually } from "../support/until.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

const MODES = [
  {
    setting: "--client-connections",
    command: "serve --client-listen=CLIENT --peer-listen=PEER --log-format=json",
  },
  {
    setting: "QUORATE_CLIENT_CONNECTIONS",
    command:
      "etcd --listen-client-urls=CLIENT --advertise-client-urls=CLIENT --listen-peer-urls=PEER",
  },
];

async function start(command: string, env: NodeJS.ProcessEnv) {
  const [client, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const args = command.replaceAll("CLIENT", client).replace("PEER", peer).split(" ");
  const node = new NodeProcess([...args, "--data-dir", temporaryFolder()], { env });
  onTestFinished(() => node.kill());
  const log = () => JSON.stringify(node.lines) + node.stderr;
  await eventually(() => expect(log()).toContain("ready to serve"));
  return { url: new URL(client), log };
}

test.for(MODES)("a refused client and the log name $setting", async ({ command, setting }) => {
  const { url, log } = await start(command, { QUORATE_CLIENT_CONNECTIONS: "11" });
  const sockets = Array.from({ length: 10 }, () => connect(+url.port, url.hostname));
  await Promise.all(sockets.map((socket) => once(socket, "connect")));
  const response = await fetch(`${url.href}version`);
  expect([response.status, await response.text()]).toEqual([503, expect.stringContaining(setting)]);
  await eventually(() => expect(log()).toMatch(new RegExp(`refused.*127.0.0.1.*${setting}`)));
  for (const socket of sockets) socket.destroy();
  await eventually(async () => expect((await fetch(`${url.href}version`)).status).toBe(200));
});

test.for(MODES)("a node warns if $setting may not fit", async ({ command, setting }) => {
  const { url, log } = await start(command, {
    QUORATE_CLIENT_CONNECTIONS: "1000000",
    QUORATE_REQUEST_MEMORY_BYTES: "100MB",
  });
  expect(log()).toMatch(new RegExp(`${setting}, \\S+ may need`));
  const metrics = await (await fetch(`${url.href}metrics`)).text();
  expect(metrics).toContain("quorate_request_memory_limit_bytes 100000000");
});
