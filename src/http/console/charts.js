/** Rates and latencies of the last three minutes, as small charts. */
import { html, useLayoutEffect, useRef } from "./html.js";
import uPlot from "./lib/uplot.js";
import { count, millis, NONE } from "./format.js";
import { state } from "./store.js";

const CHARTS = [
  { field: "writes_per_s", title: "Writes", unit: "/s", format: count },
  { field: "reads_per_s", title: "Reads", unit: "/s", format: count },
  { field: "p99_ms", title: "Latency (p99)", unit: "", format: millis },
  { field: "events_per_s", title: "Watch events", unit: "/s", format: count },
];
const HEIGHT = 36;

export function Charts() {
  return html`
    <section class="charts" aria-label="Rates">
      ${CHARTS.map((chart) => html`<${Chart} key=${chart.field} ...${chart} />`)}
    </section>
  `;
}

function Chart({ field, title, unit, format }) {
  const rates = state.problem === null ? state.overview?.rates : undefined;
  const value = format(rates?.[field]);
  return html`
    <div class="card chart">
      <h2>${title}</h2>
      <p class="figure">${value}<small>${value === NONE ? "" : unit}</small></p>
      <${Line} field=${field} />
    </div>
  `;
}

function Line({ field }) {
  const place = useRef(null);
  const plot = useRef(null);
  useLayoutEffect(() => {
    const element = place.current;
    plot.current = new uPlot(optionsOf(element), dataOf(field), element);
    const resized = new ResizeObserver(() => {
      plot.current.setSize({ width: element.clientWidth, height: HEIGHT });
    });
    resized.observe(element);
    return () => {
      resized.disconnect();
      plot.current.destroy();
    };
  }, []);
  const last = state.samples.at(-1)?.at;
  useLayoutEffect(() => plot.current.setData(dataOf(field)), [last]);
  return html`<div class="line" ref=${place} aria-hidden="true"></div>`;
}

function dataOf(field) {
  const { samples } = state;
  return [samples.map(({ at }) => at), samples.map((sample) => sample[field] ?? null)];
}

const SPAN_MIN_S = 60;

function optionsOf(element) {
  const color = (name) => () => getComputedStyle(element).getPropertyValue(name);
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [4, 0, 2, 0],
    legend: { show: false },
    cursor: { show: false },
    axes: [{ show: false }, { show: false }],
    scales: {
      x: { time: false, range: (_plot, from, to) => [Math.min(from, to - SPAN_MIN_S), to] },
      // Start at zero, and leave headroom above a flat line.
      y: { range: (_plot, _from, to) => [0, Math.max(1, to * 1.15)] },
    },
    series: [
      {},
      {
        stroke: color("--accent"),
        fill: color("--accent-soft"),
        width: 1.5,
        points: { show: false },
      },
    ],
  };
}
