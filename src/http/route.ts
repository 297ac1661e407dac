/** Routes: each is one declaration, which both the server and `docs/openapi.json` are made from. */
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import { z } from "zod";
import { must } from "../lib/assert.ts";
import type { Call } from "../request/call.ts";
import { ServiceError } from "../request/errors.ts";
import type { Gate } from "../service/gate.ts";
import type { KvService } from "../service/kv-service.ts";
import { checked, hasBody, jsonFields, noBody, rawBytes } from "./body.ts";
import { type Code, HttpError } from "./errors.ts";
import {
  ANY_ERRORS,
  AUTH_ERRORS,
  NAMED_WRITE,
  NODE_REQUEST,
  REQUEST,
  type Success,
} from "./openapi/parts.ts";
import type { RequestHeader, ResponseHeader } from "./headers.ts";
import { anyParams } from "./params.ts";
import { acceptsEvents, authorOf, callOf, invalid, pathOf, queryOf, urlOf } from "./request.ts";
import type { Answer, Responder } from "./responses.ts";
import type { RequestScope } from "../request/scope.ts";
import { exchangeOf } from "./exchange.ts";

export type Method = "get" | "put" | "post" | "patch" | "delete";

/** A request that can be sent as it is. */
export interface Example {
  readonly url: string;
  readonly body?: Readonly<Record<string, unknown>>;
}

/** The part of a route that is in `docs/openapi.json`. */
export interface Description {
  /** The operation id, with the first method in it: from `putValue` follows `postValue`. */
  readonly id: string;
  /** All of them do the same. */
  readonly methods: readonly [Method, ...Method[]];
  /** May have one part such as `{key}`, which the client chooses, and which may have slashes. */
  readonly path: string;
  readonly tag: string;
  readonly summary: string;
  readonly description?: string;
  /** Describes parameters that differ from their text in `dev/openapi/parameters.ts`. */
  readonly texts?: Readonly<Record<string, string>>;
  /** How long a request may take unless it says so. Left out: the usual time. */
  readonly timeoutMs?: number;
  /** The request headers that the route reads. */
  readonly headers: readonly RequestHeader[];
  /** The schemas of bodies that are not JSON, by media type. */
  readonly bytes?: Readonly<Record<string, z.ZodType>>;
  /** Added to the error if the body is not a valid JSON object. */
  readonly advice?: string;
  /** The body may be left out, which means `{}`. */
  readonly mayLackBody?: true;
  readonly successes: Readonly<Record<number, Success>>;
  /** `route` adds those that follow from the path, the headers and the body. */
  readonly errors: readonly Code[];
  /** The response headers of some errors, besides those that all errors have. */
  readonly errorHeaders?: Readonly<Partial<Record<Code, readonly ResponseHeader[]>>>;
  readonly example: Example;
  /** The response is a stream, so there is no HEAD. */
  readonly isStream?: true;
}

/** What the handler of a route gets. The parameters and the body fit their schemas. */
export interface RouteContext<Query = unknown, Body = unknown> {
  readonly service: KvService;
  /** The id of the cluster; null: not known yet. */
  readonly clusterId: () => string | null;
  readonly call: Call;
  readonly scope: RequestScope;
  /** The path as the client sent it, without the query. */
  readonly path: string;
  readonly query: Query;
  readonly body: Body;
  /** A body that is not JSON: then `body` has no fields. Null: there is none. */
  readonly raw: Uint8Array | null;
  readonly request: FastifyRequest;
  readonly reply: FastifyReply;
  readonly responder: Responder;
}

/** Says that the handler has sent the answer itself. */
export const SENT = Symbol("sent");

export type Handler<Query = unknown, Body = unknown> = (
  context: RouteContext<Query, Body>,
) => Promise<Answer | typeof SENT>;

export type Values<Shape extends z.core.$ZodLooseShape> = z.output<
  z.ZodObject<Shape, z.core.$strict>
>;
type BodyOf<Schema> = Schema extends z.ZodType ? z.output<Schema> : undefined;

interface Declaration<Shape extends z.core.$ZodLooseShape, Schema>
  extends Omit<Description, "tag" | "methods" | "headers" | "example"> {
  /** Left out: GET. */
  readonly methods?: Description["methods"];
  /** Left out: the usual ones of a read, or of a write with an `Idempotency-Key`. */
  readonly headers?: Description["headers"];
  /** Left out: the path, without a body. */
  readonly example?: Example;
  /** The query parameters. Any other one is refused. Left out: only `timeout`. */
  readonly query?: Shape;
  /** The schema of the JSON body. Left out: the route takes no body. */
  readonly body?: Schema;
  /** Serves clients that accept `text/event-stream`: a watch of what the route reads. */
  readonly watch?: Route["watch"];
  readonly handle: Handler<Values<Shape>, BodyOf<Schema>>;
}

/** A route that needs the service. See `NodeRoute` for the others. */
export interface Route extends Description {
  readonly query: z.ZodObject;
  readonly body?: z.ZodType | undefined;
  readonly watch?: { readonly query: z.ZodObject; readonly handle: Handler } | undefined;
  readonly handle: Handler;
}

/** Its tag comes from `SERVICE_ROUTES` in server.ts. */
export function route<
  const Shape extends z.core.$ZodLooseShape = typeof anyParams,
  Schema extends z.ZodType | undefined = undefined,
>(declared: Declaration<Shape, Schema>): Omit<Route, "tag"> {
  const { path, methods = ["get"], query = anyParams } = declared;
  const headers = methods[0] === "get" ? REQUEST : NAMED_WRITE;
  const whole = { methods, headers, example: { url: path }, ...declared };
  const errors = [...declared.errors, ...inputErrors(whole), ...AUTH_ERRORS];
  // Its handler only ever gets what these schemas have checked.
  return { ...whole, errors, query: z.strictObject(query) } as unknown as Route;
}

type Input = Pick<Route, "methods" | "path" | "headers" | "body">;

/** The errors that follow from where a route has its input: in its path, headers and body. */
function inputErrors({ methods, path, headers, body }: Input) {
  const errors: Code[] = [];
  if (/\{(key|name)\}/.test(path)) errors.push("INVALID_KEY", "KEY_TOO_LONG", "ROUTE_NOT_FOUND");
  if (headers.includes("Idempotency-Key")) errors.push("IDEMPOTENCY_CONFLICT");
  if (body !== undefined) errors.push("INVALID_JSON", "UNSUPPORTED_MEDIA_TYPE");
  // A body is received before it is known that there should be none.
  if (methods[0] !== "get") errors.push("VALUE_TOO_LARGE");
  return errors;
}

/** What routes are served with. */
export interface RouteDeps {
  readonly gate: Gate;
  readonly responder: Responder;
}

interface ServiceDeps extends RouteDeps, Pick<RouteContext, "clusterId"> {}

/** Sends the answer itself. Fastify would wait for whatever this resolves to. */
type Serve = (request: FastifyRequest, reply: FastifyReply) => Promise<void>;

/** Adds the routes to the server. */
export function addServiceRoutes(
  app: FastifyInstance,
  deps: ServiceDeps,
  routes: readonly Route[],
): void {
  const places = routes.flatMap((each) => {
    return each.methods.map((method) => ({ method, url: patternOf(each), each }));
  });
  for (const group of Map.groupBy(places, ({ method, url }) => `${method} ${url}`).values()) {
    const [{ method, url, each: first }] = group as [(typeof places)[number]];
    // `/v1/kv/{key}/increment` comes before `/v1/kv/{key}`, which also fits.
    const choices = group
      .map(({ each }) => ({ end: endOf(each), serve: serverOf(deps, each) }))
      .toSorted((a, b) => b.end.length - a.end.length);
    app.route({
      method: method.toUpperCase(),
      url,
      config: { needs: "service" },
      exposeHeadRoute: method === "get" && first.isStream === undefined,
      handler(request, reply) {
        const path = pathOf(urlOf(request)).replace(/\/$/, "");
        const fitting = choices.find(({ end }) => path.endsWith(end)) ?? choices[0];
        return must(fitting, "a group has a route").serve(request, reply);
      },
    });
  }
}

function patternOf({ path }: Description): string {
  return path.replace(/\{.*/, "*");
}

/** What follows the name in braces. */
function endOf({ path }: Description): string {
  return path.includes("{") ? path.replace(/.*\}/, "").replace(/\/$/, "") : "";
}

/** Reads a request as the route declares it, and sends what its handler answers. */
function serverOf({ gate, responder, clusterId }: ServiceDeps, declared: Route): Serve {
  const { watch, headers, errors } = declared;
  const isAboutKey = headers.includes("If-Match");
  const isTimed = headers.includes("Quorate-Timeout-Ms");
  const checksKey = headers.includes("Idempotency-Key");
  const refusesEvents = errors.includes("NOT_ACCEPTABLE");
  return async (request, reply) => {
    const service = gate.open();
    const exchange = exchangeOf(request);
    const url = urlOf(request);
    const wantsEvents = refusesEvents && acceptsEvents(request.headers);
    const wanted = wantsEvents ? watch : declared;
    if (wanted === undefined || (wantsEvents && request.method !== "GET")) throw noEvents();
    const query = queryOf(url, wanted.query);
    if (isTimed && !isAboutKey) refuseConditions(request);
    const timeout = query["timeout"] as number | undefined;
    const defaultMs = declared.timeoutMs ?? service.timeouts.requestMs;
    const call = callOf(request, exchange, { timeout, defaultMs, checksKey });
    service.requestLimit?.take(call, bytesOf(request.body));
    const { body, raw } = bodyOf(request, declared);
    const context = {
      service,
      clusterId,
      call,
      scope: exchange.scope,
      path: pathOf(url),
      query,
      body,
      raw,
      request,
      reply,
      responder,
    };
    const answer = await answerOf(wanted.handle, context);
    if (answer !== SENT) return responder.send(context, answer);
  };
}

/** If authentication is enabled while a request is in progress, it begins again with its user. */
async function answerOf(handle: Handler, context: RouteContext): ReturnType<Handler> {
  const { service, call, request } = context;
  try {
    return await handle(context);
  } catch (error) {
    const isTooEarly = error instanceof ServiceError && error.code === "AUTH_REQUIRED";
    if (!isTooEarly || call.author !== null) throw error;
    const author = await authorOf(service, request);
    return handle({ ...context, call: { ...call, author } });
  }
}

function bytesOf(body: unknown): number {
  return Buffer.isBuffer(body) ? body.length : 0;
}

const NO_BODY = { body: undefined, raw: null };

function bodyOf(
  request: FastifyRequest,
  { methods, body: schema, bytes, mayLackBody, advice }: Route,
): Pick<RouteContext, "body" | "raw"> {
  if (schema === undefined) {
    if (methods[0] !== "get") noBody(request);
    return NO_BODY;
  }
  const raw = bytes === undefined ? null : rawBytes(request);
  if (raw !== null) return { body: {}, raw };
  const fields = mayLackBody && !hasBody(request) ? {} : jsonFields(request, advice);
  return { body: checked(schema, fields), raw };
}

function noEvents(): HttpError {
  const text =
    "event streams are available only from GET /v1/watch (for a key or a prefix) and GET of a " +
    "single key";
  return new HttpError("NOT_ACCEPTABLE", text);
}

/** What has no ETag cannot be compared with one: the condition would be ignored. */
function refuseConditions({ headers }: FastifyRequest): void {
  if (headers["if-match"] === undefined && headers["if-none-match"] === undefined) return;
  throw invalid("If-Match and If-None-Match apply only to requests for a single key");
}

/** A route that every node answers for itself, also before it serves clients. */
export interface NodeRoute extends Description {
  /** It tells nothing of the cluster, so it needs no user. */
  readonly isPublic?: true;
  readonly query: z.ZodObject;
  /** Returns the URL without the parameters that the route reads itself. */
  readonly checkedUrl?: (url: string) => string;
  readonly answer: (
    request: FastifyRequest,
    query: Readonly<Record<string, unknown>>,
  ) => Answer | Promise<Answer>;
}

/** One that always works, unless `about` says otherwise. */
export function nodeRoute(
  path: string,
  summary: string,
  about: Pick<NodeRoute, "successes" | "answer"> & Partial<NodeRoute>,
): NodeRoute {
  const name = path
    .replace("/v1", "")
    .replace(/\W+(\w?)/g, (_, next: string) => next.toUpperCase());
  return {
    id: `get${name}`,
    methods: ["get"],
    path,
    summary,
    tag: "the node",
    query: z.strictObject({}),
    headers: NODE_REQUEST,
    errors: ANY_ERRORS,
    example: { url: path },
    ...about,
  };
}

export function addNodeRoutes(
  app: FastifyInstance,
  { responder }: RouteDeps,
  routes: readonly NodeRoute[],
): void {
  for (const { query, answer, isPublic = false, checkedUrl = String, ...about } of routes) {
    const config = { needs: isPublic ? "nothing" : "user" } as const;
    app.get(patternOf(about), { config }, async (request, reply) => {
      const answered = await answer(request, queryOf(checkedUrl(urlOf(request)), query));
      return responder.send({ request, reply, scope: exchangeOf(request).scope }, answered);
    });
  }
}
