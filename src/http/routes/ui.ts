/** Serves the page that shows the cluster as it lives: docs/UI.md. Its files are in `src/ui`. */
import { assetOf, FILE_HEADERS } from "../documents.ts";
import { ANY_ERRORS, text } from "../openapi/parts.ts";
import { pathOf, urlOf } from "../request.ts";
import { nodeRoute } from "../route.ts";

const FILES = "/ui/";
/** Each file of the page that was asked for. Names that lead nowhere are not kept. */
const served = new Map<string, ReturnType<typeof assetOf>>();

/** The page and its files tell nothing of the cluster. What they show needs a user. */
export const uiRoutes = [
  nodeRoute("/ui", "The cluster, to look at", {
    isPublic: true,
    successes: { 200: text("text/html", FILE_HEADERS, "a page") },
    errors: [...ANY_ERRORS, "NOT_READY"],
    answer: assetOf("index.html"),
  }),
  nodeRoute("/ui/{file}", "What this page is made of", {
    id: "getUiFile",
    isPublic: true,
    successes: {
      200: {
        description: "a file",
        headers: FILE_HEADERS,
        content: text("text/javascript", [], "").content,
      },
    },
    errors: [...ANY_ERRORS, "NOT_READY", "ROUTE_NOT_FOUND"],
    example: { url: "/ui/main.js" },
    async answer(request) {
      const name = pathOf(urlOf(request)).slice(FILES.length);
      const known = served.get(name);
      if (known !== undefined) return known(request);
      const serve = assetOf(name);
      const document = await serve(request);
      served.set(name, serve);
      return document;
    },
  }),
];
