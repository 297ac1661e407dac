/** `quorate export` waits for a connection that opens slowly, but only within its timeout. */
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer as createHttpsServer } from "node:https";
import { createServer, type Socket } from "node:net";
import { join } from "node:path";
import { TLSSocket } from "node:tls";
import { expect, onTestFinished, test, vi } from "vitest";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { CA, certify, forHost } from "../support/certificate-chains.ts";
import { freePorts } from "../support/ports.ts";
import { inProcess } from "./in-process.ts";
import { quorate } from "./run.ts";

const root = await certify("root", null, [CA]);
const node = await certify("n1", root, [forHost("localhost")]);

const PAGE = { header: { revision: "1" }, kvs: [{ key: btoa("a"), value: btoa("1") }] };
const EXPORTED = { code: 0, stdout: '{"key":"a","value":"1"}\n' };

/** A gateway that begins each TLS handshake after `delayMs`, or never if that is null. */
async function gateway(delayMs: number | null) {
  const https = createHttpsServer(node, (_, response) => response.end(JSON.stringify(PAGE)));
  const sockets: Socket[] = [];
  const [port] = await freePorts(1);
  const server = createServer((socket) => {
    sockets.push(socket.on("error", () => {}));
    if (delayMs === null) socket.resume();
    else setTimeout(() => https.emit("connection", socket), delayMs);
  }).listen(port, "127.0.0.1");
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(server, "listening");
  return { url: `https://localhost:${port}` };
}

function exportFrom(urls: string, timeout: string): string[] {
  const ca = join(temporaryFolder(), "ca.crt");
  writeFileSync(ca, root.pem);
  return ["export", "--endpoints", urls, "--cacert", ca, "--timeout", timeout];
}

test("export waits for a handshake that takes longer than any other command allows", async () => {
  const { url } = await gateway(6_000);
  expect(await quorate(exportFrom(url, "1m"))).toMatchObject(EXPORTED);
});

test("export gives up a handshake when it is the next endpoint's turn", async () => {
  const [silent, working] = [await gateway(null), await gateway(0)];
  expect(await quorate(exportFrom(`${silent.url},${working.url}`, "9s"))).toMatchObject(EXPORTED);
});

test("export leaves no handshake behind that would delay its exit", async () => {
  const { url } = await gateway(null);
  const destroy = vi.spyOn(TLSSocket.prototype, "destroy");
  onTestFinished(() => destroy.mockRestore());
  const result = await inProcess(exportFrom(url, "500ms"));
  expect(result).toMatchObject({ code: 3, stderr: expect.stringContaining("timed out") });
  expect(destroy).toHaveBeenCalled();
});
