/** The components of an open node. */
import type { LocalIdentity } from "../bootstrap/local-identity.ts";
import type { LeaderWatch } from "../cluster/leader-watch.ts";
import type { Peers } from "../cluster/peers.ts";
import type { KvResult, KvStore } from "../kv/store.ts";
import type { PeerRegistry } from "../node/identity.ts";
import type { OpenNode } from "../node/open-node.ts";
import type { KvService } from "../service/kv-service.ts";
import type { NodeDisk } from "../storage/node-disk.ts";
import type { HttpTransport } from "../transport/http-transport.ts";

export interface NodeComponents {
  readonly disk: NodeDisk;
  readonly self: LocalIdentity;
  readonly peerRegistry: PeerRegistry;
  readonly transport: HttpTransport;
  readonly peers: Peers;
  readonly opened: OpenNode<KvResult>;
  readonly store: KvStore;
  readonly leaders: LeaderWatch;
  readonly service: KvService;
}
