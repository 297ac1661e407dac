/** Planted bugs: cross-origin requests from web pages. */
import type { Mutation } from "../mutation.ts";

const access = "src/http/access.ts";
const tests = ["test/http/access.test.ts"];

export const webPages: readonly Mutation[] = [
  {
    id: "H1-pages-write",
    breaks: "A web page of any origin may write, if the request needs no preflight.",
    edits: [
      {
        file: access,
        from: "if (isSameOrigin(host, headers) || isNavigation(request)) return null;",
        to: 'if (isSameOrigin(host, headers) || request.method !== "OPTIONS") return null;',
      },
    ],
    tests,
  },
  {
    id: "H1-star-writes",
    breaks: "The wildcard origin allows writes as well as reads.",
    edits: [
      {
        file: access,
        from: "if (!isAllowed && !(this.#origins.has(ANY) && isSafe(targetMethod(request)))) {",
        to: "if (!isAllowed && !this.#origins.has(ANY)) {",
      },
    ],
    tests,
  },
  {
    id: "H1-frames-are-links",
    breaks: "A page of another origin can show responses in a frame.",
    edits: [{ file: access, from: ' && target === "document"', to: " && target !== undefined" }],
    tests,
  },
  {
    id: "H1-only-routes-are-guarded",
    breaks: "Cross-origin requests are not checked if they match no route.",
    edits: [
      {
        file: "src/http/server.ts",
        from: "if (!isRefused(request, reply)) handleError(error, request, reply);",
        to: "handleError(error, request, reply);",
      },
    ],
    tests,
  },
  {
    id: "H2-any-host",
    breaks: "A page can read everything through DNS rebinding.",
    edits: [
      {
        file: access,
        from: 'if (host !== "" && !this.#isOwnHost(host)) return hostRefused(host);',
        to: 'if (host === "?") return hostRefused(host);',
      },
    ],
    tests,
  },
  {
    id: "H2-public-names-are-private",
    breaks: "A node that listens on all addresses accepts publicly registrable host names.",
    edits: [{ file: access, from: "isIPv4(name) ||", to: 'name.includes(".") ||' }],
    tests,
  },
  {
    id: "H3-page-speaks-as-a-node",
    breaks: "A page can impersonate a member at the peer port through DNS rebinding.",
    edits: [
      {
        file: "src/net/peer/wire/identity.ts",
        from: 'if (headers["origin"] !== undefined) {',
        to: 'if (headers["origin"] === "null") {',
      },
    ],
    tests: ["test/net/peer/refusals.test.ts"],
  },
];
