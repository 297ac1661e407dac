/** etcd's Lock service. The locks of the HTTP API are separate. */
import { keyFromBytes } from "../../core/kv/mvcc/key.ts";
import { deleteLockKey } from "../../service/locks/layout.ts";
import type { Backend } from "./backend.ts";
import type { Handlers } from "./exchange.ts";
import { bytesOfKey } from "./messages.ts";
import type { Lock } from "../proto/lock_pb.ts";
import { waitUntilFirstInQueue } from "./lock-queue.ts";
import { joinQueue } from "./queue-entry.ts";

export function lockHandlers(backend: Backend): Handlers<typeof Lock> {
  return {
    async lock({ name, lease }, context) {
      const place = await joinQueue(backend, { name, lease }, context.call);
      await waitUntilFirstInQueue(backend, place, context);
      return { header: backend.header(), key: bytesOfKey(place.key) };
    },

    async unlock({ key }, { call }) {
      await backend.service.write({ ...deleteLockKey(keyFromBytes(key)), conditions: [] }, call);
      return { header: backend.header() };
    },
  };
}
