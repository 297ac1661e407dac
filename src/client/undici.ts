/**
 * The parts of undici that the client needs. Its main module would replace the global dispatcher,
 * which an application's `fetch` uses. These paths are not public, so the version is pinned.
 */
import type { Agent as FullAgent, Dispatcher } from "undici";
// @ts-expect-error Only the main module has types.
import untypedRequest from "undici/lib/api/api-request.js";
// @ts-expect-error Only the main module has types.
import UntypedAgent from "undici/lib/dispatcher/agent.js";

export type Agent = Pick<Dispatcher, "request" | "destroy" | "once">;

type Interceptor = Dispatcher.DispatcherComposeInterceptor;

export function createAgent(options: FullAgent.Options, interceptor?: object): Agent {
  const agent = new (UntypedAgent as typeof FullAgent)(options);
  // The main module would add this method.
  agent.request = untypedRequest as Dispatcher["request"];
  return interceptor === undefined ? agent : agent.compose(interceptor as Interceptor);
}
