/** An HTTP server that stands in for a node, and whose responses a test scripts. */
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { onTestFinished } from "vitest";

export function respond(response: ServerResponse, body: unknown, status = 200): void {
  response.writeHead(status, { "quorate-node": "n1" }).end(JSON.stringify(body));
}

/** Returns the URL of a server that ends with the test. `handle` also gets the request's body. */
export async function serve(
  handle: (response: ServerResponse, body: string) => void,
): Promise<string> {
  const server = createServer((request, response) => {
    text(request).then(
      (body) => handle(response, body),
      () => response.destroy(),
    );
  });
  onTestFinished(() => {
    server.close();
    server.closeAllConnections();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
