/** Serves the console. Its files are in `src/http/console`. */
import { z } from "zod";
import type { Gate } from "../../service/gate.ts";
import { memberOrigins, otherMemberOrigins } from "../access.ts";
import { assetHandler, FILE_HEADERS, withConnectSources } from "../static-responses.ts";
import { COMMON_ERRORS, component, json, NOT_SERVING_ERRORS, text } from "../openapi/common.ts";
import { jsonResponse } from "../responses.ts";
import { pathOf, urlOf } from "../url.ts";
import { type NodeRoute, nodeRoute } from "../route.ts";

const FILES = "/ui/";
const index = assetHandler("index.html");
/**
 * The page of a node that does not know the members yet. Its policy allows no failover, so the
 * console loads the page again when the node has started.
 */
const provisionalIndex = assetHandler("index.html", (page) =>
  Buffer.from(Buffer.from(page).toString().replace("<html", "<html data-provisional")),
);
/** Cached handlers by file name. Missing files are not cached, which bounds the map. */
const served = new Map<string, ReturnType<typeof assetHandler>>();

const signIn = component("SignIn", "What the console needs to know before a user has signed in.", {
  required: z.boolean().describe("whether authentication is enabled"),
  ready: z.boolean().describe("whether this node is ready, as in /readyz"),
  origins: z.array(z.string()).describe("the origins of the other members' client URLs"),
});

/** The files contain no data, so they are public. The console signs in to read the data. */
export function uiRoutes(gate: Gate): readonly NodeRoute[] {
  return [
    nodeRoute("/ui", "Open the console", {
      isPublic: true,
      successes: { 200: text("text/html", FILE_HEADERS, "a page") },
      errors: [...COMMON_ERRORS, "NOT_READY"],
      async handle(request) {
        const { service } = gate;
        if (service === null) return provisionalIndex(request);
        // Behind a proxy, another member can name this node as a target for a failover.
        return withConnectSources(await index(request), memberOrigins(service));
      },
    }),
    // A 401 and the policy of the page reveal the same, but each 401 is a line in the audit log.
    nodeRoute("/ui/sign-in", "Check whether the console needs a sign-in", {
      isPublic: true,
      successes: { 200: json(signIn) },
      errors: [...COMMON_ERRORS, ...NOT_SERVING_ERRORS],
      handle() {
        const required = gate.open().users.status.isEnabled;
        const ready = gate.health.isReady;
        return jsonResponse({ required, ready, origins: otherMemberOrigins(gate) ?? [] });
      },
    }),
    nodeRoute("/ui/{file}", "Get a file of the console", {
      id: "getUiFile",
      isPublic: true,
      successes: {
        200: {
          description: "a file",
          headers: FILE_HEADERS,
          content: text("text/javascript", [], "").content,
        },
      },
      errors: [...COMMON_ERRORS, "NOT_READY", "ROUTE_NOT_FOUND"],
      example: { url: "/ui/main.js" },
      async handle(request) {
        const name = pathOf(urlOf(request)).slice(FILES.length);
        const known = served.get(name);
        if (known !== undefined) return known(request);
        const serve = assetHandler(name);
        const document = await serve(request);
        served.set(name, serve);
        return document;
      },
    }),
  ];
}
