/** What code outside the driver may use of Raft. It can change the state only through methods. */
import type { Core } from "./core.ts";
import type { RaftLog } from "./log.ts";
import type { Raft } from "./raft.ts";
import type { Role } from "./role.ts";

type LogView = Pick<
  RaftLog,
  "applied" | "bytes" | "committed" | "entryAt" | "hasUnappliedCommand" | "lastIndex" | "lastTerm"
>;

type CoreFields = "clusterTime" | "isRolledBack" | "recovering" | "snapshot" | "term";

interface CoreView extends Readonly<Pick<Core, CoreFields>> {
  readonly role: Readonly<Pick<Role, "kind">>;
  readonly log: Readonly<LogView>;
}

/** The state of Raft, read-only, and the named methods. */
export type RaftView<Method extends keyof Raft = never> = Pick<Raft, Method> & {
  readonly core: CoreView;
};
