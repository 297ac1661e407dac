/** One request on a new TLS connection. */
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { type ConnectionOptions, connect } from "node:tls";

export const LAST_REQUEST = "GET /livez HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";

/** Returns the response, and when the node's certificate expires. */
export async function handshake(url: string, options: ConnectionOptions) {
  const { hostname, port } = new URL(url);
  const socket = connect(Number(port), hostname, { servername: "localhost", ...options });
  await once(socket, "secureConnect");
  const expiresAt = Date.parse(socket.getPeerCertificate().valid_to);
  socket.write(LAST_REQUEST);
  return { expiresAt, response: await text(socket) };
}
