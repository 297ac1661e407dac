/** The liveness and readiness probes. Under `quorate etcd` they respond exactly as etcd's do. */
import type { FastifyRequest } from "fastify";
import { z } from "zod";
import type { Gate } from "../../service/gate.ts";
import type { Probe } from "../../service/health.ts";
import { text } from "../openapi/common.ts";
import { flag } from "../params.ts";
import { urlOf } from "../url.ts";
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
    // `Health` parses the parameters that are removed here.
    checkedUrl: (url: string) =>
      hasEtcdProbes ? "" : url.replace(/(?<=[?&])exclude(=[^&]*)?(?=&|$)/g, ""),
  } as const;
  const asEtcd = async (probe: Probe, request: FastifyRequest): Promise<HttpResponse> => {
    return { headers: TEXT, ...(await gate.health.etcdProbe(probe, urlOf(request))) };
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
        return { headers: TEXT, ...gate.health.readyz(urlOf(request), verbose === true) };
      },
    }),
  ];
}
