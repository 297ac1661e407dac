/** Runs a gRPC health check over TLS. */
import { once } from "node:events";
import { connect } from "node:http2";
import type { Identity } from "../../support/certificates.ts";

/** Resolves to the gRPC status. Rejects if the node closes the connection instead. */
export async function checkGrpcHealth(
  identity: Identity,
  port: number | undefined,
): Promise<unknown> {
  const ended = new AbortController();
  const session = connect(`https://localhost:${port}`, identity);
  session.on("error", () => {}).once("close", () => ended.abort());
  const stream = session.request({
    ":method": "POST",
    ":path": "/grpc.health.v1.Health/Check",
    "content-type": "application/grpc",
  });
  stream.on("error", () => {}).end(Buffer.alloc(5));
  stream.resume();
  try {
    const [trailers] = await once(stream, "trailers", { signal: ended.signal });
    return trailers["grpc-status"];
  } finally {
    session.destroy();
  }
}
