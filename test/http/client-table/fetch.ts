/** The `fetch` of Node.js. `clients.ts` describes the input and the output. */
import { createReadStream, readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";

async function send([mode, method, url, file, header]: string[]): Promise<string> {
  const headers = new Headers({ "content-type": "application/json" });
  if (header !== "") headers.set(...header.split(": "));
  const read = mode === "chunked" ? createReadStream : readFileSync;
  const body = file === "" ? null : read(file);
  const response = await fetch(url, { method, headers, body, duplex: "half" });
  if (mode !== "lines") return `${response.status} ${(await response.text()).trim()}`;
  for await (const line of createInterface(Readable.fromWeb(response.body))) console.info(line);
  return "end of stream";
}

for await (const line of createInterface(process.stdin)) {
  console.info(await send(line.split("|")).catch((error) => `error ${error.cause ?? error}`));
}
