/** Validates responses against the OpenAPI document. */
import { expect } from "vitest";
import { must } from "../../src/lib/assert.ts";
import { OPERATIONS } from "../../dev/openapi/document.ts";
import type { Operation } from "../../dev/openapi/requests.ts";
import { describeResponses } from "../../dev/openapi/responses.ts";
import type { Method as DescribedMethod } from "../../src/http/route.ts";
import type { RequestOptions, Reply, Site } from "./site.ts";

export type Method = DescribedMethod | "head";

/** Standard HTTP headers, which the document does not list. */
const STANDARD_HEADERS = [
  "connection",
  "content-length",
  "content-type",
  "date",
  "keep-alive",
  "transfer-encoding",
];

/** Returns an operation's methods, plus HEAD for a GET that does not stream. */
function methodsOf({ methods, isStream }: Operation): readonly Method[] {
  const hasHead = methods.includes("get") && isStream === undefined;
  return hasHead ? [...methods, "head"] : methods;
}

/** Every method and path in the document, plus HEAD for each GET. */
export const described = OPERATIONS.flatMap((operation) =>
  methodsOf(operation).map((method) => ({ operation, method, name: nameOf(operation, method) })),
);

export function nameOf({ path }: Operation, method: Method): string {
  return `${method.toUpperCase()} ${path}`;
}

export function operation(id: string): Operation {
  return must(
    OPERATIONS.find((one) => one.id === id),
    `no operation ${id}`,
  );
}

/** Calls the operation, and asserts that the response matches the document. */
export async function callOperation(
  site: Site,
  { operation: target, method }: { readonly operation: Operation; readonly method: Method },
  { url, ...options }: RequestOptions & { readonly url: string },
): Promise<Reply> {
  const upper = method.toUpperCase() as NonNullable<RequestOptions["method"]>;
  const reply = await site.send(url, { ...options, method: upper });
  expectDocumented(target, method, reply);
  return reply;
}

/** Asserts that the response's status, headers and body are documented for the operation. */
export function expectDocumented(target: Operation, method: Method, reply: Reply): void {
  const { status, headers, text } = reply;
  const where = `${nameOf(target, method)} ${status} ${text.slice(0, 300)}`;
  const response = describeResponses(target).find((one) => one.status === status);
  expect(response, `status of ${where}`).toBeDefined();
  const documented = (response?.headers ?? []).map((name) => name.toLowerCase());
  const more = Object.keys(headers).filter((name) => !documented.includes(name));
  expect(
    more.filter((name) => !STANDARD_HEADERS.includes(name)),
    `headers of ${where}`,
  ).toEqual([]);
  const isEmpty = method === "head" || Object.keys(response?.content ?? {}).length === 0;
  if (isEmpty) {
    expect(text, where).toBe("");
    return;
  }
  const [type = ""] = (headers["content-type"] ?? "").split(";");
  const schema = must(response?.content[type], `no content of type ${type}: ${where}`);
  const body: unknown = type === "application/json" ? JSON.parse(text) : text;
  const result = schema.safeParse(body);
  expect(result.error?.issues ?? [], where).toEqual([]);
}
