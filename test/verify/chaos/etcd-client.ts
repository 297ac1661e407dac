/** A gRPC client of the etcd API, which derives each call's outcome from its status. */
import type { DescMessage, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import { Code } from "../../../src/net/grpc/status.ts";
import { type methodOf, RpcClient, type Status } from "../../etcd/api/rpc-client.ts";
import type { ClientContext, Outcome } from "./http-client.ts";
import { UnexpectedResponse } from "./key-request.ts";
import type { Interval } from "./workload.ts";

/** The server-side timeout. The client waits slightly longer. */
const TIMEOUT = { "grpc-timeout": "1000m" };
const CLIENT_TIMEOUT_MS = 1_300;
/** The chance of switching nodes after a successful call. */
const SWITCH_NODE_PERCENT = 10;
/** Codes that mean not applied: the node cannot serve now, or a put's lease has expired. */
const NOT_APPLIED: ReadonlySet<number> = new Set([
  Code.unavailable,
  Code.resourceExhausted,
  Code.notFound,
]);

type RpcResult<Out> = Interval &
  ({ readonly outcome: "ok"; readonly response: Out } | { readonly outcome: FailureOutcome });
type FailureOutcome = Extract<Outcome["outcome"], "failed" | "unknown">;

/** A client that switches nodes after each failure, and occasionally at random. */
export class EtcdClient {
  readonly #context: ClientContext;
  #rpc: RpcClient;

  constructor(context: ClientContext) {
    this.#context = context;
    this.#rpc = new RpcClient(context.random.pick(context.urls));
  }

  /** Sends one request. Rejects with UnexpectedResponse if the status is not allowed. */
  async send<In extends DescMessage, Out extends DescMessage>(
    method: Parameters<typeof methodOf<In, Out>>[0],
    request: MessageInitShape<In>,
  ): Promise<RpcResult<MessageShape<Out>>> {
    if (this.#rpc.session.closed || this.#rpc.session.destroyed) this.#switchNode();
    const call = performance.now();
    const rpc = this.#rpc.open(method, TIMEOUT).send(request);
    rpc.stream.end();
    const timer = setTimeout(() => rpc.stream.destroy(), CLIENT_TIMEOUT_MS);
    await new Promise((resolve) => rpc.stream.once("close", resolve));
    clearTimeout(timer);
    const interval = { call, end: performance.now() };
    const [response] = rpc.received;
    const isServed = rpc.status?.code === Code.ok && response !== undefined;
    if (!isServed || this.#context.random.chance(SWITCH_NODE_PERCENT)) this.#switchNode();
    if (isServed) return { ...interval, outcome: "ok", response };
    return { ...interval, outcome: outcomeOf(rpc.status) };
  }

  close(): void {
    this.#rpc.close();
  }

  #switchNode(): void {
    this.close();
    this.#rpc = new RpcClient(this.#context.random.pick(this.#context.urls));
  }
}

/** The outcome of a failed call. `status` is null if there was no response. */
function outcomeOf(status: Status | null): FailureOutcome {
  if (status === null || status.message.includes("timed out")) return "unknown";
  if (status.code === Code.deadlineExceeded) return "unknown";
  if (NOT_APPLIED.has(status.code)) return "failed";
  throw new UnexpectedResponse(`${status.code} ${status.message}`);
}
