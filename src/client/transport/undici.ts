/**
 * The parts of undici that the client and the commands need. Its main module would replace the
 * global dispatcher, which an application's `fetch` uses. It would also make a command load the
 * server's code, which is bundled with it. These paths are not public, so the version is pinned.
 */
import type { buildConnector, Dispatcher, Agent as FullAgent } from "undici";
// @ts-expect-error Only the main module has types.
import untypedRequest from "undici/lib/api/api-request.js";
// @ts-expect-error Only the main module has types.
import untypedBuildConnector from "undici/lib/core/connect.js";
// @ts-expect-error Only the main module has types.
import UntypedAgent from "undici/lib/dispatcher/agent.js";

export type Agent = Pick<Dispatcher, "request" | "destroy" | "once">;

export const createConnector = untypedBuildConnector as typeof buildConnector;

export function createAgent(options: FullAgent.Options): Agent {
  const agent = new (UntypedAgent as typeof FullAgent)(options);
  // The main module would add this method.
  agent.request = untypedRequest as Dispatcher["request"];
  return agent;
}
