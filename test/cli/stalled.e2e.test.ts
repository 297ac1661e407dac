/** Commands end at their timeout, or on SIGTERM, while a node or their reader stalls. */
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import { expect, onTestFinished, test } from "vitest";
import { freePorts } from "../support/ports.ts";
import { inProcess } from "./in-process.ts";
import { UNREACHABLE_URL } from "./fixture.ts";
import { CliProcess } from "./run.ts";

/** By default, the fake node accepts requests and never responds. */
async function fakeNode(respond = (_response: ServerResponse) => {}) {
  const [port] = await freePorts(1);
  const server = createServer((_, response) => respond(response)).listen(port, "127.0.0.1");
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, "listening");
  return { url: `http://127.0.0.1:${port}`, requested: once(server, "request") };
}

function start(args: readonly string[]): CliProcess {
  const running = new CliProcess(args);
  onTestFinished(() => running.kill());
  return running;
}

const page = (value: string) => {
  return JSON.stringify({ header: { revision: "1" }, kvs: [{ key: "YQ==", value: btoa(value) }] });
};

test.each(["export", "list", "status", "top", "backup -", "lease list", "member replace n1 n2"])(
  "%s times out if the node hangs",
  async (line) => {
    const { url } = await fakeNode();
    const { stderr } = await inProcess([...line.split(" "), "-e", url, "--timeout", "200ms"]);
    expect(stderr).toContain("timed out");
  },
);

test("export gives up if a response stops halfway", async () => {
  const { url } = await fakeNode((response) => void response.write("{"));
  const result = await inProcess(["export", "-e", url, "--timeout", "200ms"]);
  expect(result).toMatchObject({ code: 3, stderr: expect.stringContaining("timed out") });
});

test("export fails over to the next endpoint if a node hangs", async () => {
  const [silent, working] = [await fakeNode(), await fakeNode((to) => void to.end(page("1")))];
  const result = await inProcess([
    "export",
    "-e",
    `${silent.url},${working.url}`,
    "--timeout",
    "10s",
  ]);
  expect(result).toMatchObject({ code: 0, stdout: '{"key":"a","value":"1"}\n' });
});

test("SIGTERM ends an export while the node hangs", async () => {
  const { url, requested } = await fakeNode();
  const running = start(["export", "-e", url, "--timeout", "5m"]);
  await requested;
  running.signal("SIGTERM");
  expect(await running.ended).toMatchObject({ code: 143, stderr: "" });
});

test("SIGTERM ends an export whose output is not being read", async () => {
  const { url } = await fakeNode((response) => void response.end(page("x".repeat(4_000_000))));
  const running = start(["export", "-e", url, "--timeout", "5m"]);
  await running.stopReading();
  running.signal("SIGTERM");
  expect(await running.ended).toMatchObject({ code: 143, stderr: "" });
});

test("status does not claim that a starting node gave no response", async () => {
  const error = { code: "NOT_READY", error: "waiting for the other members" };
  const { url } = await fakeNode((response) =>
    response.writeHead(503, { "content-type": "application/json" }).end(JSON.stringify(error)),
  );
  const { code, stderr } = await inProcess(["status", "-e", `${url},${UNREACHABLE_URL}`]);
  expect(code).toBe(3);
  expect(stderr).toMatch(/waiting for the other members.*no endpoint returned its status\n$/s);
});
