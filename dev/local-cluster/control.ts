/** The control socket of `make run`. Another terminal sends one command line and gets a reply. */
import { once } from "node:events";
import { existsSync, rmSync } from "node:fs";
import { connect, createServer, type Server } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { withSocketAddress } from "../../src/lib/unix-socket.nodejs.ts";

/**
 * Responds to each line, with `error: …` if the handler rejects. Throws if another process already
 * serves this folder.
 */
export async function serveControl(
  folder: string,
  handle: (line: string) => Promise<string>,
): Promise<Server> {
  if ((await sendCommand(folder, "hello")) !== null) {
    throw new Error("the cluster is already running in another terminal");
  }
  rmSync(socketIn(folder), { force: true });
  const server = createServer((socket) => {
    socket.on("error", () => socket.destroy()); // The client has disconnected.
    createInterface(socket).once("line", (line) => {
      void handle(line)
        .catch((error: Error) => `error: ${error.message}`)
        .then((response) => socket.end(`${response}\n`));
    });
  });
  await withSocketAddress(socketIn(folder), (address) => once(server.listen(address), "listening"));
  return server;
}

/** Sends a command and returns the response, or null if no server is listening. */
export async function sendCommand(folder: string, line: string): Promise<string | null> {
  const path = socketIn(folder);
  return existsSync(path) ? withSocketAddress(path, (address) => exchange(address, line)) : null;
}

function exchange(address: string, line: string): Promise<string | null> {
  return new Promise((resolve) => {
    const socket = connect(address);
    let response = "";
    socket.setEncoding("utf8");
    socket.on("data", (text: string) => {
      response += text;
    });
    socket.once("connect", () => socket.write(`${line}\n`));
    socket.once("error", () => resolve(null));
    socket.once("end", () => resolve(response.trim()));
  });
}

function socketIn(folder: string): string {
  return join(folder, "run.sock");
}
