/** The standard health service: whether this node can serve clients. */
import type { Backend } from "./backend.ts";
import type { Handlers } from "./exchange.ts";
import { encoded } from "./messages.ts";
import {
  type Health,
  HealthCheckResponse_ServingStatus as Status,
  HealthCheckResponseSchema,
} from "./proto/health_pb.ts";

/** How often a watch of the health looks for a change. */
const LOOK_MS = 1_000;

export function healthHandlers({ gate }: Backend): Handlers<typeof Health> {
  const now = () => (gate.isReady ? Status.SERVING : Status.NOT_SERVING);
  return {
    check: async () => ({ status: now() }),

    watch(exchange) {
      let last: Status | null = null;
      const tell = () => {
        const status = now();
        if (status === last) return;
        last = status;
        exchange.send(encoded(HealthCheckResponseSchema, { status }));
      };
      const timer = setInterval(() => exchange.scope.run(tell), LOOK_MS);
      exchange.onClose(() => clearInterval(timer));
      exchange.receive(tell);
    },
  };
}
