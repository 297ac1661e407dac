/** The liveness and readiness probes. Under `quorate etcd` they respond exactly as etcd's do. */
import type { FastifyRequest } from "fastify";
import { z } from "zod";
import type { Gate } from "../../service/gate.ts";
import type { Check } from "../../service/kv-service.ts";
import { type Probe, probeQueryOf, readinessWithout, runProbe } from "../../service/probes.ts";
import { text } from "../openapi/common.ts";
import { flag } from "../params.ts";
import { urlOf } from "../request.ts";
import { type HttpResponse, TEXT } from "../responses.ts";
import { type NodeRoute, nodeRoute } from "../route.ts";

export function probeRoutes(
  gate: Gate,
  { hasEtcdProbes = false }: { readonly hasEtcdProbes?: boolean },
): readonly NodeRoute[] {
  const shared = {
    isPublic: true,
    query: z.strictObject({ verbose: flag(), exclude: z.string().optional() }),
    paramDescriptions: { exclude: "the name of a check to leave out; may be repeated" },
    // `probeQueryOf` parses the parameters that are removed here.
    checkedUrl: (url: string) =>
      hasEtcdProbes ? "" : url.replace(/(?<=[?&])exclude(=[^&]*)?(?=&|$)/g, ""),
  } as const;
  const asEtcd = async (probe: Probe, request: FastifyRequest): Promise<HttpResponse> => {
    return { headers: TEXT, ...(await runProbe(gate, { probe }, probeQueryOf(urlOf(request)))) };
  };
  return [
    nodeRoute("/livez", "Check liveness", {
      ...shared,
      successes: { 200: text("text/plain", [], "the process is running") },
      handle: (request) => asEtcd("livez", request),
    }),
    nodeRoute("/readyz", "Check readiness", {
      ...shared,
      successes: {
        200: text("text/plain", [], "the node can serve requests"),
        503: text("text/plain", [], "requests would wait or be rejected"),
      },
      example: { url: "/readyz?verbose" },
      handle(request, { verbose }) {
        if (hasEtcdProbes) return asEtcd("readyz", request);
        const { excluded } = probeQueryOf(urlOf(request));
        return readiness(readinessWithout(gate, excluded), { isVerbose: verbose === true });
      },
    }),
  ];
}

function readiness(
  checks: readonly Check[],
  { isVerbose }: { readonly isVerbose: boolean },
): HttpResponse {
  const isReady = checks.every(({ ok }) => ok);
  const word = isReady ? "ok" : "not ready";
  const lines = checks.map(({ name, ok, why }) => {
    return `[${ok ? "+" : "-"}] ${name}${why ? `: ${why}` : ""}`;
  });
  const all = isVerbose ? [...lines, word] : [word];
  return { status: isReady ? 200 : 503, headers: TEXT, body: `${all.join("\n")}\n` };
}
