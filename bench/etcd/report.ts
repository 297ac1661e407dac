/** Formats the results of the comparisons with etcd as the tables of docs/BENCHMARKS.md. */
import type { Figure, Figures, Scenario, Stage } from "./scenarios.ts";

type Server = "quorate" | "etcd" | "consul" | "node";

/** The figures of each round, for the servers that took part. */
interface Rounds extends Partial<Record<Server, readonly Figures[]>> {
  readonly quorate: readonly Figures[];
  readonly etcd: readonly Figures[];
}

/** The figures of a command or a node, beside those of a bare Node.js. */
export interface CommandResult extends Rounds {
  readonly name: string;
  readonly node: readonly Figures[];
}

/** The figures of a scenario in each round. */
export interface Result extends Rounds {
  readonly stage: Stage;
  readonly scenario: Scenario;
  /** Empty if Consul did not take part. */
  readonly consul: readonly Figures[];
}

/** The figures that get a row. The label follows the scenario's name. */
const FORMATS = {
  rate: { label: ", per second", unit: "" },
  p50: { label: ", median", unit: "ms" },
  p99: { label: ", p99", unit: "ms" },
  p999: { label: ", p99.9", unit: "ms" },
  longest: { label: ", longest", unit: "ms" },
  time: { label: "", unit: "ms" },
  memory: { label: "", unit: "MiB" },
  idle: { label: "", unit: "%" },
  put: { label: ": put", unit: "ms" },
  read: { label: ": read", unit: "ms" },
  event: { label: ": watch event", unit: "ms" },
  requestCpu: { label: ": CPU per request", unit: "ms" },
  commandCpu: { label: ", CPU time", unit: "ms" },
} as const;

/** With fewer digits, rounding would change a ratio by up to a tenth. */
const DIGITS = 3;

const text = (value: number) => value.toLocaleString("en", { maximumSignificantDigits: DIGITS });
const figuresOf = ({ scenario }: Result) => Object.keys(scenario.goals) as Figure[];

/** Rounded as in the tables, so that a ratio is the quotient of its printed columns. */
function valuesOf(rounds: readonly Figures[] | undefined, figure: Figure): readonly number[] {
  return (rounds ?? []).map((figures) => Number(figures[figure]?.toPrecision(DIGITS)));
}

/** Each round has its own ratio, because both servers met the same conditions in it. */
function ratiosOf(result: Rounds, figure: Figure, other: Server = "etcd"): readonly number[] {
  const theirs = valuesOf(result[other], figure);
  return valuesOf(result.quorate, figure).map((own, round) => own / (theirs[round] ?? Number.NaN));
}

/** The round with the median ratio to etcd. Of two middle rounds, it is the worse for Quorate. */
function medianRoundOf(result: Rounds, figure: Figure): number {
  const ratios = ratiosOf(result, figure);
  const ascending = [...ratios.keys()].sort((one, other) => ratios[one] - ratios[other]);
  const bestFirst = figure === "rate" ? ascending.toReversed() : ascending;
  return bestFirst[Math.floor(bestFirst.length / 2)];
}

/** The ratio of the median round, and the range of all rounds. */
function ratioText(result: Rounds, figure: Figure, other: Server = "etcd"): string {
  const ratios = ratiosOf(result, figure, other);
  const middle = ratios[medianRoundOf(result, figure)];
  const [least, most] = [Math.min(...ratios), Math.max(...ratios)];
  // Near 1, a single decimal would hide which server is ahead.
  const isNearOne = [least, middle, most].some((ratio) => Math.abs(ratio - 1) < 0.15);
  // Elsewhere, a second one is shown only if the rounds agree that closely, or the ratio is small.
  const digits = isNearOne || most - least < 0.1 || middle < 0.3 ? 2 : 1;
  return `${middle.toFixed(digits)} (${least.toFixed(digits)} to ${most.toFixed(digits)})`;
}

/** One figure of one scenario. */
interface Row extends Rounds {
  readonly name: string;
  readonly figure: keyof typeof FORMATS;
}

type Cell = (row: Row) => string;
/** The cells by their headings. */
type Columns = Readonly<Record<string, Cell>>;

function amountOf(server: Server): Cell {
  return (row) => {
    const value = valuesOf(row[server], row.figure)[medianRoundOf(row, row.figure)];
    return `${text(value)} ${FORMATS[row.figure].unit}`.trim();
  };
}

function ratioTo(server: Server): Cell {
  return (row) => ratioText(row, row.figure, server);
}

const RATE_COLUMNS: Columns = {
  Load: ({ name }) => name,
  "Quorate, per second": amountOf("quorate"),
  "etcd, per second": amountOf("etcd"),
  Ratio: ratioTo("etcd"),
  "CPU ratio": (row) => ratioText(row, "cpu"),
};

const FIGURE_COLUMNS: Columns = {
  Figure: ({ name, figure }) => name + FORMATS[figure].label,
  Quorate: amountOf("quorate"),
  etcd: amountOf("etcd"),
  Ratio: ratioTo("etcd"),
};

const CONSUL_COLUMNS: Columns = {
  Consul: amountOf("consul"),
  "Ratio to Consul": ratioTo("consul"),
};

const NODE_COLUMNS: Columns = {
  "Node.js": amountOf("node"),
  "Ratio to Node.js": ratioTo("node"),
};

/** Empty if there are no rows. */
function sectionOf(title: string, columns: Columns, rows: readonly Row[]): string {
  if (rows.length === 0) return "";
  const headings = Object.keys(columns);
  const alignments = headings.map((_, at) => (at === 0 ? "---" : "--:"));
  const body = rows.map((row) => Object.values(columns).map((cell) => cell(row)));
  const lines = [headings, alignments, ...body].map((cells) => `|${cells.join("|")}|`);
  return [title, "", ...lines].join("\n");
}

export function tablesOf(results: readonly Result[]): string {
  const rows = results.flatMap((result) => {
    const named = { ...result, name: result.scenario.name };
    return figuresOf(result).flatMap((figure) => (figure === "cpu" ? [] : [{ ...named, figure }]));
  });
  const groups = Object.groupBy(rows, ({ stage, figure }) => {
    if (stage.isHttp === true) return "http";
    return figure === "rate" ? "rates" : "others";
  });
  const { rates = [], http = [], others = [] } = groups;
  const hasConsul = http.some(({ consul }) => consul.length > 0);
  const sections = [
    sectionOf("## HTTP API", { ...FIGURE_COLUMNS, ...(hasConsul ? CONSUL_COLUMNS : {}) }, http),
    sectionOf("## Throughput", RATE_COLUMNS, rates),
    sectionOf("## Latency, memory and recovery\n\nLower is better.", FIGURE_COLUMNS, others),
  ];
  return sections.filter((section) => section !== "").join("\n\n");
}

/** The table of `make bench NAME=commands`, with a row for each figure that was measured. */
export function commandTableOf(results: readonly CommandResult[]): string {
  const rows = results.flatMap((result) => {
    const figures = Object.keys(result.quorate[0]) as Row["figure"][];
    return figures.map((figure) => ({ ...result, figure }));
  });
  const title = "## Commands and the executable\n\nLower is better.";
  return sectionOf(title, { ...FIGURE_COLUMNS, ...NODE_COLUMNS }, rows);
}

/** One line for each goal that was missed. */
export function missedGoals(results: readonly Result[]): readonly string[] {
  return results.flatMap((result) => {
    return figuresOf(result).flatMap((figure) => {
      const { name, goals } = result.scenario;
      const ratio = ratiosOf(result, figure)[medianRoundOf(result, figure)];
      const goal = goals[figure] ?? null;
      if (goal === null || (figure === "rate" ? ratio >= goal : ratio <= goal)) return [];
      return [`missed: ${name}: ${figure} is ${ratio.toFixed(2)} times etcd's, goal ${goal}`];
    });
  });
}
