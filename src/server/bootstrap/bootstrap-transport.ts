/** Creates a peer transport for use before Raft has started. */
import type { Config } from "../config/config.ts";
import { Prng } from "../../lib/random.ts";
import type { Security } from "../tls/security.ts";
import {
  HttpTransport,
  transportLimits,
  type TransportOptions,
} from "../../net/peer/sending/http-transport.ts";
import type { Identity } from "../../net/peer/wire/identity.ts";

export interface BootstrapTransportOptions {
  readonly config: Pick<Config, "peerUrl" | "heartbeatMs" | "electionMs">;
  readonly security: Pick<Security, "connectorTo">;
}

export function createBootstrapTransport(
  self: Pick<Identity, "cluster" | "id" | "incarnation"> & Partial<Identity>,
  { config, security }: BootstrapTransportOptions,
  hooks: Partial<Pick<TransportOptions, "readAt" | "onRefused">> = {},
): HttpTransport {
  const nothing = () => {};
  return new HttpTransport({
    self: { since: null, start: 0, epoch: 0, peerUrl: config.peerUrl, ...self },
    limits: transportLimits(config),
    random: new Prng(self.incarnation),
    connectorTo: security.connectorTo,
    epochOf: () => null,
    readAt: nothing,
    onUnreachable: nothing,
    onRefused: nothing,
    ...hooks,
  });
}
