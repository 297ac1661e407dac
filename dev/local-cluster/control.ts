/** The control socket of `make run`. Another terminal sends one command line and gets a reply. */
import { rmSync } from "node:fs";
import { connect, createServer, type Server } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";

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
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen(socketIn(folder), () => resolve(server));
  });
}

/** Sends a command and returns the response, or null if no server is listening. */
export function sendCommand(folder: string, line: string): Promise<string | null> {
  return new Promise((resolve) => {
    const socket = connect(socketIn(folder));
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

/** Unix socket paths must be short, so `folder` should be a relative path. */
function socketIn(folder: string): string {
  return join(folder, "run.sock");
}
