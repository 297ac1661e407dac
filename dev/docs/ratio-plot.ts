/** Draws ratios to etcd as SVG: a dot for each median and a bar for its range, on a log axis. */
import type { Ratio } from "./ratios.ts";

const WIDTH = 760;
const MARGIN = 16;
const ROW_HEIGHT = 16;
const LEGEND_HEIGHT = 62;
const PANEL_HEAD_HEIGHT = 48;
const NAMES_END_X = 290;
const VALUES_END_X = 330;
/** Where the ratio is 1. */
const CENTER_X = 540;
const DOUBLING_WIDTH = 44;
/** Ratios beyond this factor, in either direction, are drawn at the edge. */
const FACTOR_MAX = 24;
const TICKS = [0.1, 0.2, 0.5, 1, 2, 5, 10] as const;

const PANELS: readonly (readonly [Ratio["kind"], string])[] = [
  ["rate", "Operations per second"],
  ["cost", "Time and resources"],
  ["cpu", "CPU time per operation"],
];

/** The picture has its own background, because a page's theme can differ from the system's. */
const STYLE = `
svg { font: 12px Helvetica, Arial, sans-serif; color: #1f2328 }
text, circle { fill: currentColor }
path { stroke: currentColor }
rect { fill: #fff }
.title { font-size: 14px; font-weight: bold }
.grid { opacity: 0.15 }
.range { stroke-width: 3; opacity: 0.6 }
.better { color: #0b62c4 } .worse { color: #bc4c00 } .unclear { color: #656d76 }
@media (prefers-color-scheme: dark) {
  svg { color: #e6edf3 }
  rect { fill: #0d1117 }
  .better { color: #6cb6ff } .worse { color: #f69d50 } .unclear { color: #9ea7b3 }
}
`;

const TITLE = "Quorate's figure divided by etcd's, on a logarithmic axis";
const LEGEND =
  "Dots are medians, and bars are ranges. Gray: the range includes 1. " +
  "No bar: one run, or a narrow range.";

export function plotOf(ratios: readonly Ratio[]): string {
  const parts = [group("title", text(MARGIN, 26, TITLE)), text(MARGIN, 44, LEGEND)];
  let height = LEGEND_HEIGHT;
  for (const [kind, title] of PANELS) {
    const rows = ratios.filter((ratio) => ratio.kind === kind);
    if (rows.length === 0) continue;
    const top = height + PANEL_HEAD_HEIGHT;
    height = top + rows.length * ROW_HEIGHT + MARGIN;
    parts.push(
      ...headings(title, top - 26),
      ...TICKS.map((tick) => gridLine(kind, tick, top, height - MARGIN)),
      ...rows.map((ratio, at) => row(ratio, top + (at + 0.5) * ROW_HEIGHT)),
    );
  }
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" viewBox="0 0 ${WIDTH} ${height}">`,
    `<title>${TITLE}</title>`,
    `<style>${STYLE}</style>`,
    `<rect width="${WIDTH}" height="${height}" rx="6"/>`,
    ...parts,
    "</svg>\n",
  ].join("\n");
}

/** Costs have a reversed axis, so that the right side is the better one in every panel. */
function xOf(kind: Ratio["kind"], ratio: number): number {
  const doublings = Math.log2(Math.min(FACTOR_MAX, Math.max(1 / FACTOR_MAX, ratio)));
  return Math.round(CENTER_X + (kind === "rate" ? doublings : -doublings) * DOUBLING_WIDTH);
}

function headings(title: string, y: number): readonly string[] {
  return [
    group("title", text(MARGIN, y, title)),
    group("worse", text(CENTER_X - MARGIN, y, "← etcd is better", "end")),
    group("better", text(CENTER_X + MARGIN, y, "Quorate is better →")),
  ];
}

function gridLine(kind: Ratio["kind"], tick: number, top: number, bottom: number): string {
  const x = xOf(kind, tick);
  const line = `<path d="M${x} ${top}V${bottom}"/>`;
  return text(x, top - 6, `${tick}×`, "middle") + (tick === 1 ? line : group("grid", line));
}

function verdictOf({ kind, least, most }: Ratio): "better" | "worse" | "unclear" {
  if (least <= 1 && most >= 1) return "unclear";
  const isBetter = kind === "rate" ? least > 1 : most < 1;
  return isBetter ? "better" : "worse";
}

function row(ratio: Ratio, y: number): string {
  const { name, kind, median, least, most } = ratio;
  const marks = [
    text(VALUES_END_X, y + 4, median.toLocaleString("en", { minimumFractionDigits: 1 }), "end"),
    `<path class="grid" d="M${VALUES_END_X + 8} ${y}H${WIDTH - MARGIN}"/>`,
    `<path class="range" d="M${xOf(kind, least)} ${y}H${xOf(kind, most)}"/>`,
    `<circle cx="${xOf(kind, median)}" cy="${y}" r="3.5"/>`,
  ];
  return text(NAMES_END_X, y + 4, name, "end") + group(verdictOf(ratio), marks.join(""));
}

function group(style: string, content: string): string {
  return `<g class="${style}">${content}</g>`;
}

function text(
  x: number,
  y: number,
  words: string,
  anchor: "start" | "middle" | "end" = "start",
): string {
  const escaped = words.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
  return `<text x="${x}" y="${y}" text-anchor="${anchor}">${escaped}</text>`;
}
