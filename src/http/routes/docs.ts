/**
 * Serves the OpenAPI document, and a page that shows it. The page loads nothing from other servers.
 */
import { z } from "zod";
import { weightOf } from "../../net/listener/http-message.ts";
import {
  assetHandler,
  documentHandler,
  FILE_HEADERS,
  PAGE_HEADERS,
  pageDocument,
} from "../static-responses.ts";
import { COMMON_ERRORS, json, text } from "../openapi/common.ts";
import { TEXT } from "../responses.ts";
import { type NodeRoute, nodeRoute } from "../route.ts";

const PAGE = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Quorate API</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="/docs/swagger-ui.css">
</head>
<body>
<div id="api"></div>
<script src="/docs/swagger-ui-bundle.js"></script>
<script src="/docs/start.js"></script>
</body>
</html>
`;

/** The online validator is disabled, because it would contact an external server. */
const START = `SwaggerUIBundle({
  url: "/openapi.json",
  dom_id: "#api",
  deepLinking: true,
  validatorUrl: null,
});
`;

/** The response to `/` for clients other than browsers. */
const ROUTES = `Quorate is a key-value server. /ui is the console, and /docs lists all routes.

/keys/{key}/     a value: GET, POST, PUT, DELETE
/v1/kv/{key}     a key with its metadata
/v1/kv?prefix=   a list of keys
/v1/watch        a stream of changes
/v1/cluster      the members and the leader
/readyz          whether this node is ready
/openapi.json    the OpenAPI document
`;

/** These routes work at any time, and are never forwarded. */
const routes: readonly NodeRoute[] = [
  nodeRoute("/", "List the main routes", {
    id: "getStartPage",
    successes: {
      200: text("text/plain", [], "a short list, for clients other than browsers"),
      302: { description: "browsers are redirected to /ui", headers: ["Location"], content: {} },
    },
    handle({ headers: { accept } }) {
      const isBrowser = weightOf("text/html", accept) > 0;
      if (isBrowser) return { status: 302, headers: { location: "ui" }, body: null };
      return { status: 200, headers: TEXT, body: ROUTES };
    },
  }),
  nodeRoute("/openapi.json", "Get the OpenAPI document", {
    successes: { 200: json(z.looseObject({ openapi: z.string() }), ["Content-Encoding"]) },
    handle: documentHandler(async () => {
      const { default: document } = await import("../../../docs/openapi.json", {
        with: { type: "json" },
      });
      return { status: 200, headers: {}, body: Buffer.from(JSON.stringify(document)) };
    }),
  }),
  nodeRoute("/docs", "Browse the API reference", {
    successes: { 200: text("text/html", PAGE_HEADERS, "a page") },
    handle: documentHandler(async () => pageDocument("text/html", Buffer.from(PAGE))),
  }),
  nodeRoute("/docs/start.js", "Get the start script of the API reference", {
    successes: { 200: text("text/javascript", PAGE_HEADERS, "a program") },
    handle: documentHandler(async () => pageDocument("text/javascript", Buffer.from(START))),
  }),
  nodeRoute("/docs/swagger-ui-bundle.js", "Get the script of Swagger UI", {
    successes: { 200: text("text/javascript", FILE_HEADERS, "a program") },
    errors: [...COMMON_ERRORS, "NOT_READY"],
    handle: assetHandler("swagger-ui-bundle.js"),
  }),
  nodeRoute("/docs/swagger-ui.css", "Get the style sheet of Swagger UI", {
    successes: { 200: text("text/css", FILE_HEADERS, "a style") },
    errors: [...COMMON_ERRORS, "NOT_READY"],
    handle: assetHandler("swagger-ui.css"),
  }),
];

export const docsRoutes = routes.map((route) => ({ ...route, isPublic: true }) as const);
