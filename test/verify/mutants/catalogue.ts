/** All planted bugs. */
import { age } from "./catalogue/age.ts";
import { archive } from "./catalogue/archive.ts";
import { clients } from "./catalogue/clients.ts";
import { overload } from "./catalogue/overload.ts";
import { divergence } from "./catalogue/divergence.ts";
import { recoveringNodes } from "./catalogue/recovering.ts";
import { elections } from "./catalogue/elections.ts";
import { etcd } from "./catalogue/etcd.ts";
import { followerReads } from "./catalogue/follower-reads.ts";
import { leadership } from "./catalogue/leadership.ts";
import { liveness } from "./catalogue/liveness.ts";
import { members } from "./catalogue/members.ts";
import { ranges } from "./catalogue/ranges.ts";
import { replication } from "./catalogue/replication.ts";
import { requests } from "./catalogue/requests.ts";
import { restarts } from "./catalogue/restarts.ts";
import { restores } from "./catalogue/restores.ts";
import { rows } from "./catalogue/rows.ts";
import { capacity } from "./catalogue/capacity.ts";
import { clusterTime } from "./catalogue/cluster-time.ts";
import { sessions } from "./catalogue/sessions.ts";
import { slowDisks } from "./catalogue/slow-disks.ts";
import { slowLinks } from "./catalogue/slow-links.ts";
import { snapshots } from "./catalogue/snapshots.ts";
import { storage } from "./catalogue/storage.ts";
import { streams } from "./catalogue/streams.ts";
import { eventLoop } from "./catalogue/event-loop.ts";
import { unauthenticatedPeers } from "./catalogue/unauthenticated-peers.ts";
import { userRights } from "./catalogue/users.ts";
import { undo } from "./catalogue/undo.ts";
import { watch } from "./catalogue/watch.ts";
import { webPages } from "./catalogue/web-pages.ts";
import type { Mutation } from "./mutation.ts";

/** Roughly in the order of test/verify/mutants/HAZARDS.md. */
export const catalogue: readonly Mutation[] = [
  ...elections,
  ...slowDisks,
  ...slowLinks,
  ...liveness,
  ...replication,
  ...followerReads,
  ...members,
  ...leadership,
  ...unauthenticatedPeers,
  ...storage,
  ...snapshots,
  ...recoveringNodes,
  ...restarts,
  ...clients,
  ...sessions,
  ...clusterTime,
  ...userRights,
  ...watch,
  ...ranges,
  ...rows,
  ...restores,
  ...capacity,
  ...divergence,
  ...webPages,
  ...eventLoop,
  ...overload,
  ...requests,
  ...streams,
  ...etcd,
  ...archive,
  ...undo,
  ...age,
];
