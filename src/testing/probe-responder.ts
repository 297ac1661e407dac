/**
 * Preload this with `node --import` to send the parent's probes from within a node. An HTTP mock in
 * the parent could intercept every connection that the parent opens itself.
 */
import type { Probe, ProbeResult } from "./probe.ts";

// An `import` would evaluate all exports, and some of them load a second copy of undici.
const { get } = process.getBuiltinModule("node:http");

process.on("message", ({ id, url }: Probe) => {
  const respond = (body: string | null): void => {
    // The callback ignores the error if the parent has exited.
    process.send?.({ id, body } satisfies ProbeResult, () => {});
  };
  const request = get(url, { agent: false }, (response) => {
    let body = "";
    response.setEncoding("utf8").on("data", (text: string) => (body += text));
    response.on("close", () => respond(response.statusCode === 200 ? body : null));
  });
  request.on("error", () => respond(null));
});
