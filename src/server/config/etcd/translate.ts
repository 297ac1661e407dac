/** Translates etcd's flags, variables and YAML file into a Quorate configuration. */
import { join, resolve } from "node:path";
import { nodeIdFromName } from "../../../service/members/member-names.ts";
import { VALUE_BYTES_MAX } from "../../../core/kv/mvcc/key.ts";
import { LONG_TXN_LENGTH_MAX } from "../../../core/kv/commands/operation.ts";
import { isFile } from "../../../lib/files.nodejs.ts";
import { readTextFile, trimEnvValue } from "../../../lib/text.nodejs.ts";
import { UNIT_MS } from "../../../lib/parse.ts";
import { ETCD_BEHAVIOR } from "../compatibility.ts";
import { type Config, ConfigError, configFrom, type RawSetting, invalidValue } from "../config.ts";
import { flagOf, type SettingKey, settingKeys, variableOf } from "../settings.ts";
import { translateAddresses } from "./addresses.ts";
import { DIRECTLY_MAPPED_FLAGS, etcdFlags, etcdNameOf } from "./flags.ts";
import { translateLog } from "./logging.ts";
import { translateSecurity } from "./security.ts";
import {
  type Environment,
  type EtcdInput,
  flagVariables,
  goDurationMs,
  withVariables,
} from "./sources.ts";
import { Translation } from "./translation.ts";

/** Any of these files marks existing data. A failed start can leave `member/` without them. */
const MEMBER_DATA = [
  "identity.json",
  "member/quorate/identity.json",
  "member/snap/db",
  "member/etcd/snap/db",
];
/** The values of --v2-deprecation with which etcd starts although it has keys of the v2 API. */
const STAGES_WITHOUT_V2_KEYS = ["write-only-skip-check", "write-only-drop-data", "gone"];

export interface TranslationResult {
  readonly config: Config;
  readonly warnings: readonly string[];
}

const ELECTION_MS_MAX = 50_000;
const PROGRESS_MS = 10 * UNIT_MS.m;

/**
 * `input` is the result of `readInput`. Settings that etcd's configuration leaves open, such
 * as backups, are taken from the `QUORATE_*` variables. Throws InputError.
 */
export function translate(input: EtcdInput, env: Environment): TranslationResult {
  const to = new Translation(input);
  const own = (key: SettingKey): RawSetting | null => {
    const where = variableOf(flagOf(key));
    const text = trimEnvValue(env[where] ?? "");
    return text === "" ? null : { text, where };
  };
  const name = to.get("name")?.text ?? "default";
  const dataDir = (to.get("data-dir") ?? own("dataDir"))?.text ?? `${name}.etcd`;
  // `member/snap/db` is a directory once Quorate has prepared `member/`, even if it has no data.
  to.isFirstStart = !MEMBER_DATA.some((each) => isFile(join(dataDir, each)));
  to.set("name", nodeIdFromName(name), "name");
  to.set("dataDir", dataDir, "data-dir");
  refuseUnsupported(input, to);
  translateAddresses(to);
  translateSecurity(to);
  for (const [flag, setting] of DIRECTLY_MAPPED_FLAGS) to.copy(setting, flag);
  translateTimes(to);
  translateLimits(to);
  translateCompaction(to);
  translateLog(to);
  const walDir = to.get("wal-dir")?.text;
  const mode = {
    ...ETCD_BEHAVIOR,
    etcdName: name,
    quotaCountsLikeEtcd: to.settings.has("quotaBytes"),
    servesHttpApis: to.get("enable-grpc-gateway")?.text !== "false",
    walDir: walDir === undefined ? null : resolve(walDir),
    forcesNewCluster: to.isOn("force-new-cluster") && !to.isFirstStart,
    dropsV2Keys: STAGES_WITHOUT_V2_KEYS.includes(to.get("v2-deprecation")?.text ?? ""),
  };
  // The Docker image sets these two variables for `quorate serve`, so they get no warning.
  const shadowed = settingKeys.filter((key) => key !== "dataDir" && key !== "clientListen");
  for (const key of shadowed.filter((each) => to.settings.has(each) && own(each) !== null)) {
    to.warn(`${own(key)?.where} is ignored, as etcd's configuration decides this setting`);
  }
  try {
    const config = configFrom((key) => to.settings.get(key) ?? own(key), mode);
    return { config, warnings: to.warnings };
  } catch (error) {
    if (error instanceof ConfigError) error.message = withEtcdFlags(error.message);
    throw error;
  }
}

/** Replaces the flags of `quorate serve` in a message by those of etcd, or else by variables. */
export function withEtcdFlags(message: string): string {
  const existing = "--initial-cluster-state existing and all members in --initial-cluster";
  const joining = message.replace(/--join <[^>]*>/g, existing);
  return joining.replace(/--([a-z][a-z\d-]*)/g, (_flag, name: string) => etcdNameOf(name));
}

/** Adapts advice to the flags of the mode that the node runs in. */
export function withFlagsOf(config: Pick<Config, "convertsEtcdData">, advice: string): string {
  return config.convertsEtcdData ? withEtcdFlags(advice) : advice;
}

/** As in etcd, a file replaces all flags and variables. Rejects with InputError. */
export async function readInput(
  flags: ReadonlyMap<string, RawSetting>,
  env: Environment,
): Promise<EtcdInput> {
  const variables = flagVariables(env);
  const file = [flags, variables].map((all) => all.get("config-file")).find((one) => one?.text);
  if (file === undefined) return withVariables(flags, env);
  const { parseConfigFile } = await import("./yaml-file.ts");
  const input = parseConfigFile(readTextFile(file.text, `${file.where} ${file.text}`), file.text);
  const ignored = [...flags, ...variables].filter(([name]) => name !== "config-file");
  if (ignored.length === 0) return input;
  const names = ignored.map(([, { where }]) => where).join(", ");
  return { ...input, warnings: [...input.warnings, `ignored, as ${file.text} is used: ${names}`] };
}

function refuseUnsupported({ values }: EtcdInput, to: Translation): void {
  for (const [name, { text, where }] of values) {
    const flag = etcdFlags.get(name);
    if (flag?.use !== "refused" || text === "" || !flag.refuses(text, to.isFirstStart)) continue;
    const isIgnored = flag.isRefusedOnlyAsFlag === true && where !== `--${name}`;
    if (!isIgnored) throw new ConfigError(`${where} is refused. ${flag.note}`);
    to.warn(`${where} is ignored. ${flag.note}`);
  }
}

function translateTimes(to: Translation): void {
  const heartbeatMs = Number(to.get("heartbeat-interval")?.text ?? 100);
  const electionMs = Number(to.get("election-timeout")?.text ?? 1_000);
  if (heartbeatMs <= 0) throw new ConfigError("--heartbeat-interval must be greater than 0");
  if (electionMs < 5 * heartbeatMs || electionMs > ELECTION_MS_MAX) {
    throw new ConfigError(
      `--election-timeout is ${electionMs}: use at least 5 times --heartbeat-interval ` +
        `(${heartbeatMs}), and at most ${ELECTION_MS_MAX}`,
    );
  }
  to.set("heartbeatMs", Math.max(heartbeatMs, 10), "heartbeat-interval");
  to.set("electionMs", Math.max(electionMs, 50), "election-timeout");
  const given = to.number("watch-progress-notify-interval");
  const progressMs = given > 0 ? clamp(given, 100, UNIT_MS.d) : PROGRESS_MS;
  to.set("watchProgressMs", progressMs, "watch-progress-notify-interval");
}

function translateLimits(to: Translation): void {
  const quota = to.number("quota-backend-bytes");
  if (quota > 0) to.set("quotaBytes", clamp(quota, 4_096, 1024 ** 4), "quota-backend-bytes");
  if (quota < 0) to.warn("--quota-backend-bytes cannot be disabled: the default quota applies");
  const request = to.number("max-request-bytes");
  if (request > 0)
    to.set("valueBytes", clamp(request, 1_024, VALUE_BYTES_MAX), "max-request-bytes");
  if (request > VALUE_BYTES_MAX) {
    to.warn(`--max-request-bytes is ${request}, but a value has at most ${VALUE_BYTES_MAX} bytes`);
  }
  const learners = to.get("max-learners") && clamp(to.number("max-learners"), 0, 255);
  if (learners !== null) to.set("maxLearners", learners, "max-learners");
  const operations = to.number("max-txn-ops");
  if (operations > 0) to.set("maxTxnOps", Math.min(operations, LONG_TXN_LENGTH_MAX), "max-txn-ops");
  if (operations > LONG_TXN_LENGTH_MAX) {
    to.warn(`--max-txn-ops is ${operations}, but the limit is ${LONG_TXN_LENGTH_MAX} operations`);
  }
}

function clamp(value: number, min: number, max: number): number {
  return Math.min(Math.max(Math.round(value), min), max);
}

function translateCompaction(to: Translation): void {
  const mode = to.choice("auto-compaction-mode", ["periodic", "revision"]) ?? "periodic";
  const { text = "0", where = "" } = to.get("auto-compaction-retention") ?? {};
  const unit = mode === "periodic" ? UNIT_MS.h : 1;
  // In revision mode, etcd reads a duration as its number of nanoseconds.
  const perMs = mode === "periodic" ? 1 : 1e6;
  const keep = /^\+?\d+$/.test(text) ? Number(text) * unit : (goDurationMs(text) ?? -1) * perMs;
  if (keep < 0) {
    const must = "use a number of hours or revisions, or a duration such as 30m";
    throw invalidValue({ text, where }, must);
  }
  to.set("historySeconds", 0, "auto-compaction-retention");
  if (keep === 0) return;
  const policy = `${mode}:${clamp(keep, 1, 1e14)}${mode === "periodic" ? "ms" : ""}`;
  to.set("autoCompaction", policy, "auto-compaction-retention");
}
