/**
 * Builds the OpenAPI document from the request schemas, the response schemas that tests check, and
 * the table of error statuses.
 */
import {
  createDocument,
  type ZodOpenApiOperationObject,
  type ZodOpenApiPathItemObject,
} from "zod-openapi";
import type { Method } from "../../src/http/route.ts";
import { routesOf } from "../../src/http/server.ts";
import { Gate } from "../../src/service/gate.ts";
import { adaptToGenerators } from "./generators.ts";
import { bodyOf, curlExample, headerParameters, type Operation, parametersOf } from "./requests.ts";
import { responseHeaders, responsesOf } from "./responses.ts";
import { errorBody, watchEvent } from "./shared-schemas.ts";
import { Histogram } from "../../src/lib/histogram.ts";

const { serviceRoutes, nodeRoutes } = routesOf(new Gate(), {
  name: "",
  clientUrl: "",
  version: "",
  cluster: () => null,
  etcdVersion: "",
  longTurn: () => null,
  loopDelay: new Histogram(1),
  overview: () => null,
});
/** All operations, in document order. */
export const OPERATIONS: readonly Operation[] = [...serviceRoutes, ...nodeRoutes];

const DESCRIPTION =
  "A linearizable key-value store. Every node accepts every request. Every error reports the " +
  "outcome of the write: `not_applied` if it is certain that nothing changed, otherwise " +
  "`unknown`. Unknown parameters and fields are rejected. Later releases may add fields and " +
  "error codes to responses. HEAD returns the same headers as GET, without the body.";

const SECURITY_SCHEMES = {
  password: {
    type: "http",
    scheme: "basic",
    description: "A user's name and password. Required only if authentication is enabled.",
  },
  token: {
    type: "http",
    scheme: "bearer",
    description: "A token from `POST /v1/tokens` or `quorate token create`.",
  },
} as const;

/** The document, for a server of this version. */
export function openApiDocument(version: string): ReturnType<typeof createDocument> {
  const paths: Record<string, ZodOpenApiPathItemObject> = {};
  for (const operation of OPERATIONS) {
    const described = (paths[operation.path] ??= {});
    for (const method of operation.methods) described[method] = describe(operation, method);
  }
  const document = createDocument({
    openapi: "3.1.0",
    info: {
      title: "Quorate",
      version,
      description: DESCRIPTION,
      license: { name: "Apache 2.0", identifier: "Apache-2.0" },
    },
    servers: [{ url: "/" }],
    // The empty requirement is for clusters without authentication.
    security: [{}, { password: [] }, { token: [] }],
    tags: [...new Set(OPERATIONS.map(({ tag }) => tag))].map((name) => ({ name })),
    paths,
    components: {
      schemas: { Error: errorBody, WatchEvent: watchEvent },
      parameters: headerParameters(),
      headers: responseHeaders(),
      securitySchemes: SECURITY_SCHEMES,
    },
  });
  adaptToGenerators(document);
  return document;
}

function describe(operation: Operation, method: Method): ZodOpenApiOperationObject {
  const { id, methods, summary, description, tag, body, example } = operation;
  const request = curlExample(example, method);
  const shell = `\`\`\`sh\n${request}\n\`\`\``;
  return {
    operationId: method === methods[0] ? id : id.replace(methods[0], method),
    summary,
    description: description === undefined ? shell : `${description}\n\n${shell}`,
    tags: [tag],
    ...("isPublic" in operation && { security: [] }),
    // Java gets a builder for each call, instead of a method with up to 23 arguments.
    "x-group-parameters": true,
    "x-codeSamples": [{ lang: "Shell", source: request }],
    ...parametersOf(operation),
    ...(body !== undefined && { requestBody: bodyOf(body, operation) }),
    responses: responsesOf(operation),
  };
}
