/** Commands against an imitated node of an earlier release. */
import { once } from "node:events";
import { createServer } from "node:http";
import { expect, onTestFinished, test } from "vitest";
import about from "../../package.json" with { type: "json" };
import { freePorts } from "../support/ports.ts";
import { inProcess } from "./in-process.ts";

const NO_ROUTE = [404, "ROUTE_NOT_FOUND", "there is no such route"] as const;

/** The node refuses nearly every request. Without a version, it refuses its status too. */
async function run(line: string, version: string | null, refusal: readonly unknown[] = NO_ROUTE) {
  const [status, code, error] = refusal;
  const known = {
    "/v1/status": version && { name: "n1", version, log: {} },
    "/v1/history?revision=2": { revision: 2, time: null },
  };
  const server = createServer(({ url }, response) => {
    response.writeHead(known[url] ? 200 : Number(status), { "quorate-node": "n1" });
    response.end(JSON.stringify(known[url] ?? { code, error, outcome: "not_applied" }));
  });
  onTestFinished(() => void server.close());
  const [port] = await freePorts(1);
  await once(server.listen(port, "127.0.0.1"), "listening");
  return inProcess(["-e", `127.0.0.1:${port}`, ...line.split(" ")]);
}

test.each([
  ["du", NO_ROUTE],
  ["quota list", NO_ROUTE],
  ["export", NO_ROUTE],
  ["get a --at 1m", [400, "INVALID_PARAM", 'there is no parameter "at" here']],
  ["history a", NO_ROUTE],
  ["role grant app read a", [405, "METHOD_NOT_ALLOWED", "use GET"]],
  ["undo a --to 10m --yes", [400, "INVALID_PARAM", 'unknown parameter "before"']],
  ["user set ann --role app", [400, "INVALID_PARAM", 'the body has unknown fields: "roles"']],
])("%s names the release of a node that does not know its request", async (line, refusal) => {
  const stderr = expect.stringContaining(
    "n1 runs Quorate 0.2.0, which is too old for this command",
  );
  expect(await run(line, "0.2.0", refusal)).toMatchObject({ code: 3, stderr });
});

test.each([
  [about.version, NO_ROUTE],
  ["0.100.0", NO_ROUTE],
  [null, NO_ROUTE],
  ["0.2.0", [400, "INVALID_PARAM", "the prefix is too long"]],
])("the version %s is not blamed for %j", async (version, refusal) => {
  const stderr = `quorate: ${refusal[1]}: ${refusal[2]}\n`;
  expect(await run("du", version, refusal)).toMatchObject({ code: 3, stderr });
});
