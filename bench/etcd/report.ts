/** Formats the results of `make bench-etcd` as the tables of docs/BENCHMARKS.md. */
import { median } from "../median.ts";
import type { Figure, Figures, Scenario, Stage } from "./scenarios.ts";

/** The figures of a scenario in each round. */
export interface Result {
  readonly stage: Stage;
  readonly scenario: Scenario;
  readonly quorate: readonly Figures[];
  readonly etcd: readonly Figures[];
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
} as const;

/** Rounds differ by a tenth or more, so a third digit would be noise. */
const text = (value: number) => value.toLocaleString("en", { maximumSignificantDigits: 2 });
const figuresOf = ({ scenario }: Result) => Object.keys(scenario.goals) as Figure[];
const valuesOf = (rounds: readonly Figures[], figure: Figure) =>
  rounds.map((figures) => figures[figure] ?? Number.NaN);

type Server = "quorate" | "etcd" | "consul";

/** Each round has its own ratio, because both servers met the same conditions in it. */
function ratiosOf(result: Result, figure: Figure, other: Server = "etcd"): readonly number[] {
  const theirs = valuesOf(result[other], figure);
  return valuesOf(result.quorate, figure).map((own, round) => own / (theirs[round] ?? Number.NaN));
}

/** The median and the range. */
function ratioText(ratios: readonly number[]): string {
  const [middle, least, most] = [median(ratios), Math.min(...ratios), Math.max(...ratios)];
  // A second decimal is shown only if the rounds agree that closely, or the ratio is small.
  const digits = most - least < 0.1 || middle < 0.3 ? 2 : 1;
  return `${middle.toFixed(digits)} (${least.toFixed(digits)} to ${most.toFixed(digits)})`;
}

/** One figure of one scenario. */
interface Row extends Result {
  readonly figure: keyof typeof FORMATS;
}

type Cell = (row: Row) => string;
/** The cells by their headings. */
type Columns = Readonly<Record<string, Cell>>;

function amountOf(server: Server): Cell {
  return (row) => {
    return `${text(median(valuesOf(row[server], row.figure)))} ${FORMATS[row.figure].unit}`.trim();
  };
}

/** A ratio gets a dagger if the quotient of the two medians differs from it by this share. */
const MARKED_DIFFERENCE = 0.1;
const MARK_NOTE =
  "† The median of each round's own ratio. " +
  "The two columns can come from different rounds, so their quotient differs.";

function ratioTo(server: Server): Cell {
  return (row) => {
    const ratios = ratiosOf(row, row.figure, server);
    const medianOf = (each: Server): number => median(valuesOf(row[each], row.figure));
    const difference = Math.abs(medianOf("quorate") / medianOf(server) / median(ratios) - 1);
    return ratioText(ratios) + (difference > MARKED_DIFFERENCE ? "†" : "");
  };
}

const RATE_COLUMNS: Columns = {
  Load: ({ scenario }) => scenario.name,
  "Quorate, per second": amountOf("quorate"),
  "etcd, per second": amountOf("etcd"),
  Ratio: ratioTo("etcd"),
  "CPU ratio": (row) => ratioText(ratiosOf(row, "cpu")),
};

const FIGURE_COLUMNS: Columns = {
  Figure: ({ scenario, figure }) => scenario.name + FORMATS[figure].label,
  Quorate: amountOf("quorate"),
  etcd: amountOf("etcd"),
  Ratio: ratioTo("etcd"),
};

const CONSUL_COLUMNS: Columns = {
  Consul: amountOf("consul"),
  "Ratio to Consul": ratioTo("consul"),
};

/** Empty if there are no rows. */
function tableOf(columns: Columns, rows: readonly Row[]): string {
  if (rows.length === 0) return "";
  const headings = Object.keys(columns);
  const alignments = headings.map((_, at) => (at === 0 ? "---" : "--:"));
  const body = rows.map((row) => Object.values(columns).map((cell) => cell(row)));
  const lines = [headings, alignments, ...body].map((cells) => `|${cells.join("|")}|`);
  const note = lines.some((line) => line.includes("†")) ? ["", MARK_NOTE] : [];
  return [...lines, ...note].join("\n");
}

export function tablesOf(results: readonly Result[]): string {
  const rows = results.flatMap((result) =>
    figuresOf(result).flatMap((figure) => (figure === "cpu" ? [] : [{ ...result, figure }])),
  );
  const groups = Object.groupBy(rows, ({ stage, figure }) => {
    if (stage.isHttp === true) return "http";
    return figure === "rate" ? "rates" : "others";
  });
  const { rates = [], http = [], others = [] } = groups;
  const hasConsul = http.some(({ consul }) => consul.length > 0);
  const tables = [
    tableOf({ ...FIGURE_COLUMNS, ...(hasConsul ? CONSUL_COLUMNS : {}) }, http),
    tableOf(RATE_COLUMNS, rates),
    tableOf(FIGURE_COLUMNS, others),
  ];
  return tables.filter((table) => table !== "").join("\n\n");
}

/** One line for each goal that was missed. */
export function missedGoals(results: readonly Result[]): readonly string[] {
  return results.flatMap((result) => {
    return figuresOf(result).flatMap((figure) => {
      const { name, goals } = result.scenario;
      const [ratio, goal] = [median(ratiosOf(result, figure)), goals[figure] ?? null];
      if (goal === null || (figure === "rate" ? ratio >= goal : ratio <= goal)) return [];
      return [`missed: ${name}: ${figure} is ${ratio.toFixed(2)} times etcd's, goal ${goal}`];
    });
  });
}
