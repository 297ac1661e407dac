/** The components of an open node. */
import type { LocalIdentity } from "./bootstrap/local-identity.ts";
import type { LeaderWatch } from "../service/leader/leader-watch.ts";
import type { Peers } from "../service/peers/peers.ts";
import type { KvResult, KvStore } from "../core/kv/store.ts";
import type { PeerRegistry } from "../core/driver/identity.ts";
import type { OpenNode } from "../core/driver/open-node.ts";
import type { KvService } from "../service/kv-service.ts";
import type { NodeDisk } from "../core/storage/disk.nodejs.ts";
import type { HttpTransport } from "../net/peer/sending/http-transport.ts";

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
