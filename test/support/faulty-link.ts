/** An HTTP proxy in front of a node, through which a test disturbs single requests. */
import { once } from "node:events";
import { createServer, type IncomingMessage, request, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { onTestFinished } from "vitest";

/** `lose` drops the response. `refuse` responds as a node without a leader. */
export type Fault = "lose" | "refuse" | undefined;

export async function faultyLink(
  url: string,
  faultOf: (incoming: IncomingMessage, body: string) => Fault | Promise<Fault>,
) {
  const handle = async (incoming: IncomingMessage, outgoing: ServerResponse) => {
    const body = await buffer(incoming).catch(() => null);
    if (body === null) return;
    const fault = await faultOf(incoming, body.toString());
    if (fault === "refuse") {
      const error = { code: "NO_LEADER", error: "no leader", outcome: "not_applied" };
      outgoing.writeHead(503, { "quorate-node": "n1" }).end(JSON.stringify(error));
      return;
    }
    const { method, headers } = incoming;
    const forwarded = request(url + incoming.url, { method, headers, agent: false }, (response) => {
      if (fault === "lose") outgoing.destroy();
      else response.pipe(outgoing.writeHead(response.statusCode ?? 500, response.headers));
    });
    forwarded.on("error", () => outgoing.destroy()).end(body);
    outgoing.on("close", () => forwarded.destroy());
  };
  const server = createServer((incoming, outgoing) => void handle(incoming, outgoing));
  onTestFinished(() => {
    server.close();
    server.closeAllConnections();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    disconnect: () => server.closeAllConnections(),
  };
}
