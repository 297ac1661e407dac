/** The examples of docs/SECURITY.md for locks, and for clients that have no certificate. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { serve } from "../support/cluster.ts";
import { cleanEnv } from "../support/node-process.ts";
import { freePorts } from "../support/ports.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { blocksOf, sectionOf, stepsOf, textOf, withQuorate } from "./manual.ts";

const PASSWORD = "a long password";
const PASSWORD_PROMPT = "Enter host password for user 'ann':\n";
const page = textOf("docs/SECURITY.md");

test("clients get in as described, with and without --client-cert-auth", async () => {
  const folder = temporaryFolder();
  const [clientPort, peerPort, metricsPort] = await freePorts(3);
  const env = {
    ...cleanEnv(),
    QUORATE_ENDPOINTS: `https://127.0.0.1:${clientPort}`,
    QUORATE_CACERT: "certs/ca.crt",
    QUORATE_CERT: "certs/root.crt",
    QUORATE_CERT_KEY: "certs/root.key",
  };
  /** Adapts the addresses, enters passwords, and asks for the output of a terminal. */
  const sh = async (commands: string): Promise<string> => {
    const adapted = commands
      .replaceAll("10.0.0.1:4001", `127.0.0.1:${clientPort}`)
      .replaceAll("10.0.0.1:9001", `127.0.0.1:${metricsPort}`)
      .replace("--user ann", `--user 'ann:${PASSWORD}'`)
      .replace(/^quorate (role|user) set/gm, "$& --output table");
    const script = withQuorate(folder, `exec 2>&1\n${adapted}\nexit 0`);
    return (await promisify(execFile)("bash", ["-c", script], { env })).stdout;
  };
  const expectTranscript = async (block: string): Promise<void> => {
    const steps = stepsOf(block);
    const output = await sh(steps.map(({ command }) => command).join("\n"));
    const expected = steps.map((step) => step.output.replace(PASSWORD_PROMPT, "")).join("");
    expect(output.replaceAll("\n", "")).toBe(expected.replaceAll("\n", ""));
  };
  const start = async (clientCertAuth: boolean) => {
    const node = serve({
      "data-dir": join(folder, "data"),
      "client-listen": `127.0.0.1:${clientPort}`,
      "peer-listen": `127.0.0.1:${peerPort}`,
      "metrics-listen": `127.0.0.1:${metricsPort}`,
      "cert-file": join(folder, "certs/n1.crt"),
      "key-file": join(folder, "certs/n1.key"),
      "trusted-ca-file": join(folder, "certs/ca.crt"),
      "client-cert-auth": String(clientCertAuth),
      "root-password": PASSWORD,
    });
    onTestFinished(() => node.kill());
    await node.waitForLog(/ready to serve/);
    return node;
  };

  await sh("quorate certs create n1=127.0.0.1 root");
  const strict = await start(true);
  await sh(`quorate role set app --read-write app/
    quorate user set ann --password --role app <<< '${PASSWORD}'
    quorate put app/color blue`);
  const locks = blocksOf(sectionOf(page, "Permissions for locks and elections"), "console");
  for (const block of locks) await expectTranscript(block);

  const section = sectionOf(page, "Browsers, scrapers and password users");
  const [refused, metrics, withPassword] = blocksOf(section, "console");
  await expectTranscript(refused);
  await expectTranscript(metrics);
  const [exportCertificate] = blocksOf(section, "sh");
  await sh(`${exportCertificate} -passout pass:secret`);
  const asBrowser = "curl -s --cacert certs/ca.crt --cert-type P12 --cert ann.p12:secret";
  expect(await sh(`${asBrowser} https://10.0.0.1:4001/v1/auth`)).toContain('"user":"ann"');

  await strict.kill();
  await start(false);
  await expectTranscript(withPassword);
});
