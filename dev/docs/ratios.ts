/** Reads the ratios to etcd from the Markdown tables that the benchmarks print. */

/** Quorate's figure divided by etcd's. */
export interface Ratio {
  readonly name: string;
  /** A higher rate is better. A lower cost, or CPU time per operation, is better. */
  readonly kind: "rate" | "cost" | "cpu";
  readonly median: number;
  readonly least: number;
  readonly most: number;
}

const TABLE = /^\|.*(?:\n\|.*)+/gm;
/** A single run has no range. */
const RATIO = /^(\S+?)(?: \((\S+) to (\S+)\))?$/;
const RATE_SUFFIX = ", per second";

/** Reads the columns "Ratio" and "CPU ratio". Throws if one has a cell of another form. */
export function ratiosIn(markdown: string): readonly Ratio[] {
  return (markdown.match(TABLE) ?? []).flatMap((table) => {
    const [headings = [], , ...rows] = table.split("\n").map((line) => line.split("|").slice(1));
    return rows.flatMap((cells) => ratiosOfRow(headings, cells));
  });
}

function ratiosOfRow(headings: readonly string[], cells: readonly string[]): readonly Ratio[] {
  const [label = ""] = cells;
  const name = label.replace(RATE_SUFFIX, "");
  const isRate = [label, ...headings].some((text) => text.endsWith(RATE_SUFFIX));
  return cells.flatMap((cell, at) => {
    if (headings[at] === "Ratio") return [parse(name, isRate ? "rate" : "cost", cell)];
    return headings[at] === "CPU ratio" ? [parse(name, "cpu", cell)] : [];
  });
}

function parse(name: string, kind: Ratio["kind"], cell: string): Ratio {
  const [, median, least = median, most = median] = RATIO.exec(cell) ?? [];
  const ratio = { name, kind, median: Number(median), least: Number(least), most: Number(most) };
  if (ratio.least <= ratio.median && ratio.median <= ratio.most) return ratio;
  throw new Error(`"${name}" has the ratio "${cell}": expected a form like "1.2 (1.1 to 1.7)"`);
}
