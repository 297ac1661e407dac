/** Checks the options of `startCluster`. */
import { inspect } from "node:util";

export interface ClusterOptions {
  /** The number of nodes, from 1 to 25. The default is 1. */
  readonly nodes?: number | undefined;
  /** Additional arguments of `quorate serve` for every node, such as `["--quota-bytes", "1MB"]`. */
  readonly flags?: readonly string[] | undefined;
}

const NODES_MAX = 25;
/** The cluster could not find or separate its nodes if these flags were changed. */
const OWN_FLAG =
  /^--(name|data-dir|(client|peer|metrics)-listen|peer-url|initial-cluster|join)(?==|$)/;

/** Applies the defaults. Throws TypeError. */
export function checkOptions(options: ClusterOptions): { nodes: number; flags: string[] } {
  if (typeof options !== "object" || options === null || Array.isArray(options)) {
    throw new TypeError(`options must be an object such as { nodes: 3 }, not ${inspect(options)}`);
  }
  const { nodes = 1, flags = [], ...rest }: ClusterOptions = options;
  const [unknown] = Object.keys(rest);
  if (unknown !== undefined) {
    throw new TypeError(`the option ${unknown} is unknown: use nodes or flags`);
  }
  if (!Number.isInteger(nodes) || nodes < 1 || nodes > NODES_MAX) {
    const must = `a whole number from 1 to ${NODES_MAX}`;
    throw new TypeError(`nodes must be ${must}, not ${inspect(nodes)}`);
  }
  if (!Array.isArray(flags) || [...flags].some((flag) => typeof flag !== "string")) {
    throw new TypeError("flags must be an array of strings");
  }
  for (const flag of flags) {
    const own = OWN_FLAG.exec(flag)?.[0];
    if (own !== undefined) throw new TypeError(`flags cannot have ${own}: the cluster sets it`);
  }
  return { nodes, flags: [...flags] };
}
