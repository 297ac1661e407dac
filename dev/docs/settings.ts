/** The tables of the settings of `quorate serve`, by topic. */
import { type Setting, settingsByFlag } from "../../src/server/config/settings.ts";
import { code, prose, table } from "./markdown.ts";

const MIB = 1024 * 1024;

/** The title of each group, and a pattern for its flags. */
const GROUPS: Readonly<Record<string, RegExp>> = {
  "Node and addresses": /^(name|data-dir|(client|peer|metrics)-(listen|url))$/,
  "Cluster membership": /^(initial-cluster|join|max-learners|strict-reconfig-check)/,
  "Backups and restores": /^(backup-(?!memory)|restore-|ignore-backups)/,
  "Storage and history": /^(snapshot-|(disk-)?quota-bytes|history-|auto-compaction)/,
  "Limits for clients": /^(value-bytes|max-txn-ops|client-(connections|requests|watches))$/,
  Memory: /-memory-bytes$/,
  Timing: /^(heartbeat-ms|election-ms|lease-drift|watch-progress-ms|stop-timeout)$/,
  "TLS for clients": /^((cert|key|trusted-ca)-file$|client-(cert|crl)-|auto-tls$)/,
  "TLS between nodes": /^peer-(?!listen|url)/,
  "TLS on both ports": /^(auto-tls-days|tls-|cipher-suites|allow-plain|insecure)/,
  "Access control": /^(allow-(host|origin)|auth-|root-password)/,
  Logging: /^(log-(?!memory)|audit-|status-seconds)/,
};

/** Throws unless the flag is in exactly one group. */
export function groupOf(flag: string): string {
  const [group, second] = Object.keys(GROUPS).filter((title) => GROUPS[title]?.test(flag));
  if (group !== undefined && second === undefined) return group;
  throw new Error(`--${flag} must match exactly one group in dev/docs/settings.ts`);
}

export function settingsTables(): string {
  const groups = Map.groupBy(settingsByFlag, ([flag]) => groupOf(flag));
  const sections = Object.keys(GROUPS).map((title) => {
    const rows = (groups.get(title) ?? []).map(([flag, setting]) => {
      return [code(`--${flag}`), defaultOf(setting), prose(setting.help)];
    });
    return `### ${title}\n\n${table(["Flag", "Default", "Description"], rows)}`;
  });
  return sections.join("\n\n");
}

function defaultOf({ byDefault, unset, value }: Setting): string {
  if (unset !== undefined) return prose(byDefault);
  return code(value === "bytes" ? `${Number(byDefault) / MIB}MiB` : byDefault);
}
