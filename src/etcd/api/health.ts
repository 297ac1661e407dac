/** The standard gRPC health service. */
import { Code, RpcError } from "../../net/grpc/status.ts";
import type { Backend } from "./backend.ts";
import type { Handlers } from "./exchange.ts";
import { encodeMessage } from "./messages.ts";
import {
  type Health,
  HealthCheckResponse_ServingStatus as Status,
  HealthCheckResponseSchema,
} from "../proto/health_pb.ts";

/** How often a health watch polls for a change. */
const POLL_INTERVAL_MS = 1_000;

/** As in etcd, only the empty service name, which means the whole server, has a status. */
export function healthHandlers({ gate, settings }: Backend): Handlers<typeof Health> {
  // etcd reports SERVING even without a leader, and liveness probes rely on that.
  const isServing = () => (settings.hasEtcdProbes ? gate.isOpen : gate.health.isReady);
  const currentStatus = () => (isServing() ? Status.SERVING : Status.NOT_SERVING);
  return {
    async check({ service }) {
      if (service !== "") throw new RpcError(Code.notFound, "unknown service");
      return { status: currentStatus() };
    },

    watch(exchange) {
      let last: Status | null = null;
      const send = (status: Status) =>
        exchange.send(encodeMessage(HealthCheckResponseSchema, { status }));
      const sendIfChanged = () => {
        const status = currentStatus();
        if (status !== last) send(status);
        last = status;
      };
      exchange.receive(({ service }) => {
        if (service !== "") return send(Status.SERVICE_UNKNOWN);
        const timer = setInterval(() => exchange.scope.run(sendIfChanged), POLL_INTERVAL_MS);
        exchange.onClose(() => clearInterval(timer));
        return sendIfChanged();
      });
    },
  };
}
