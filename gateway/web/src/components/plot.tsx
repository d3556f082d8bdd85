// Time series charts drawn with uPlot. Import them through chart.tsx.
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import type { Scope } from "../model/difference";
import { absolute, type Bounds } from "../model/range";
import { chartData, type Line, type Samples, valueRange } from "../model/series";
import { formatTime, formatTimeMillis, formatTimestamp, tickStep } from "../model/time";
import { diffHref, zoomTo } from "../range";
import { href, navigate } from "../router";
import { theme } from "../theme";

/** A small trend line without axes. tone is a CSS class that sets its color. */
export function Sparkline({
  samples,
  bounds,
  tone = "",
}: {
  samples: Samples | undefined;
  bounds: Bounds | undefined;
  tone?: string;
}) {
  const latest = useRef(bounds);
  latest.current = bounds;

  const ref = usePlot(
    samples ? chartData(samples) : [[], []],
    {
      series: [{}, { stroke: (u) => cssValue(u, "color"), width: 1.4, points: { show: false } }],
      scales: {
        x: { range: () => [latest.current?.from ?? 0, latest.current?.to ?? 1] },
        y: { range: (_, min, max) => valueRange(min, max) },
      },
      axes: [{ show: false }, { show: false }],
      cursor: { show: false },
      padding: [1, 0, 1, 0],
    },
    tone,
    [samples],
  );

  return <div ref={ref} class={`sparkline ${tone}`} aria-hidden="true" />;
}

export interface ChartProps {
  /** The accessible name. */
  label: string;
  lines: Line[];
  format: (value: number) => string;
  /**
   * The bounds of the shared time range, which zooming then changes. Without them, the chart shows all
   * of its data and zooms by itself.
   */
  bounds?: Bounds;
  /** If set, each sample is a bar of this width in milliseconds. Later lines cover earlier ones. */
  barMillis?: number;
  /** Periods to shade as anomalous. */
  periods?: Bounds[];
  /** Periods to shade as the baseline. A chart with this prop is part of the view "What is different?". */
  baseline?: Bounds[];
  /** The part of the system that the view "What is different?" compares for this chart. */
  scope: Scope;
  /** Events such as deploys. */
  markers?: { time: number; label: string }[];
  /** The searches for the data behind the chart, and its PromQL query. */
  related: { traces?: string; logs?: string; metrics?: string };
}

/** The shortest drag that selects a period, in CSS pixels. */
const minDrag = 5;

/**
 * A chart that shows values on hover, and links to the traces and logs of its range. Dragging opens the view
 * "What is different?", and dragging with Shift zooms.
 */
export function Chart(props: ChartProps) {
  const { label, lines, bounds, barMillis, periods, baseline, scope, markers, related } = props;
  const [readout, setReadout] = useState("");
  const [zoom, setZoom] = useState<Bounds>();
  // The plot outlives renders, so its callbacks read the latest props.
  const latest = useRef({ ...props, zoom });
  latest.current = { ...props, zoom };

  const onSelect = (selected: Bounds, e: PointerEvent) => {
    if (!e.shiftKey) navigate(diffHref(latest.current.scope, selected));
    else if (latest.current.bounds) zoomTo(selected);
    else setZoom(selected);
  };

  const drawClipped = (u: uPlot, draw: typeof drawMarkers) => clipped(u, () => draw(u, latest.current));
  const columns = lines.map(({ samples }) => (barMillis ? barData(samples, barMillis) : chartData(samples)));
  const data = columns.length > 0 ? uPlot.join(columns) : ([[]] as uPlot.AlignedData);

  const ref = usePlot(
    data,
    {
      series: [{}, ...lines.map((_, i) => seriesStyle(() => latest.current.lines[i], barMillis))],
      axes: [
        timeAxis,
        {
          ...axisStyle,
          size: 64,
          space: (_, _axis, _min, _max, height) => Math.max(22, height / 6),
          grid: { stroke: (u) => cssValue(u, "--line"), width: 1 },
          values: (_, ticks) => ticks.map(latest.current.format),
        },
      ],
      scales: {
        x: {
          range: (_, min, max) => {
            const { from, to } = latest.current.bounds ?? latest.current.zoom ?? { from: min, to: max };
            return [from, to];
          },
        },
        y: { range: (_, min, max) => withHeadroom(yRange(min, max, latest.current), latest.current) },
      },
      cursor: { y: false, points: { show: false }, bind: { mousedown: () => null } },
      hooks: {
        setCursor: [(u) => setReadout(nearestValue(u, latest.current))],
        init: [(u) => selectByDragging(u, onSelect)],
        drawAxes: [(u) => drawClipped(u, drawBackground), (u) => drawClipped(u, drawMarkers)],
      },
    },
    `${lines.length} ${barMillis}`,
    [lines, bounds, zoom, periods, baseline, markers],
  );

  const times = data[0];
  const visible = zoom ?? { from: times[0] ?? 0, to: times[times.length - 1] ?? 0 };
  const range = bounds || times.length === 0 ? {} : absolute(visible);
  const compared = bounds ? undefined : (zoom ?? periods?.[0]);

  const link = (text: string, path: string, name: string, query: string | undefined) =>
    query !== undefined && (
      <a href={href(path, { [name]: query, ...range })} aria-label={`${text} for ${label}`}>
        {text}
      </a>
    );

  return (
    <div class="chart">
      <div
        ref={ref}
        class="chart-plot"
        role="img"
        aria-label={label}
        title={baseline ? "Drag to select a period" : "Drag to see what is different. Hold Shift to zoom."}
      />
      <p class="chart-foot">
        <span class="chart-readout">{readout}</span>
        {zoom && (
          <button type="button" class="chip" onClick={() => setZoom(undefined)}>
            Reset zoom
          </button>
        )}
        {link("Traces", "/traces", "q", related.traces)}
        {link("Logs", "/logs", "q", related.logs)}
        {link("Explore", "/explore", "expr", related.metrics)}
        {!baseline && (
          <a href={diffHref(scope, compared)} aria-label={`Diff for ${label}`} title="What is different?">
            Diff
          </a>
        )}
      </p>
    </div>
  );
}

/** Reports the time range of each horizontal drag. It replaces the selection of uPlot, which ignores touch. */
function selectByDragging(u: uPlot, onSelect: (selected: Bounds, e: PointerEvent) => void): void {
  const { over } = u;
  let start: number | undefined;

  const position = (e: PointerEvent) =>
    Math.min(over.clientWidth, Math.max(0, e.clientX - over.getBoundingClientRect().left));

  const clear = () => {
    start = undefined;
    u.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
  };

  over.addEventListener("pointerdown", (e) => {
    if (e.button !== 0) return;

    start = position(e);
    over.setPointerCapture(e.pointerId);
  });

  over.addEventListener("pointermove", (e) => {
    if (start === undefined) return;

    const end = position(e);
    u.setSelect({ left: Math.min(start, end), top: 0, width: Math.abs(end - start), height: over.clientHeight }, false);
  });

  over.addEventListener("pointerup", (e) => {
    const { left, width } = u.select;
    clear();
    if (width >= minDrag) onSelect({ from: u.posToVal(left, "x"), to: u.posToVal(left + width, "x") }, e);
  });

  over.addEventListener("pointercancel", clear);
}

const font = '11px "Inter Variable", system-ui, sans-serif';

export const axisStyle: uPlot.Axis = { stroke: (u) => cssValue(u, "--text-muted"), font, ticks: { show: false } };

export const timeAxis: uPlot.Axis = {
  ...axisStyle,
  size: 22,
  space: 1,
  incrs: (_, _axis, min, max, width) => [tickStep(max - min, width)],
  grid: { show: false },
  values: (_, ticks) => timeLabels(ticks),
};

/** Centers each value in its interval. */
function barData({ times, values }: Samples, width: number): [number[], number[]] {
  return [Array.from(times, (t) => t + width / 2), Array.from(values)];
}

function seriesStyle(line: () => Line | undefined, barMillis: number | undefined): uPlot.Series {
  const color = (u: uPlot) => cssValue(u, line()?.color ?? "color");
  if (!barMillis) return { stroke: color, width: 1.4, points: { size: 4, fill: color, show: false, filter: isolated } };
  const width = (u: uPlot) => [Math.max(barMillis * 0.9, (u.scales.x!.max! - u.scales.x!.min!) / u.width)];
  const starts = (u: uPlot) => Array.from(u.data[0], (t) => t - width(u)[0]! / 2);
  const paths = uPlot.paths.bars!({ disp: { x0: { unit: 1, values: starts }, size: { unit: 1, values: width } } });
  return { fill: color, width: 0, points: { show: false }, paths };
}

/** Returns the indexes of the values without neighbors, which a line would not show. */
function isolated(u: uPlot, series: number): number[] {
  const present = Array.from(u.data[series]!, (value, index) => ({ value, index })).filter(
    (p) => p.value !== undefined,
  );

  return present
    .filter((p, i) => p.value !== null && present[i - 1]?.value == null && present[i + 1]?.value == null)
    .map((p) => p.index);
}

/** Describes the value that is nearest to the cursor. */
function nearestValue(u: uPlot, { lines, format }: ChartProps): string {
  const index = u.cursor.idx ?? -1;
  const distance = (value: number) => Math.abs(u.valToPos(value, "y") - (u.cursor.top ?? 0));

  const [nearest] = lines
    .flatMap((line, i) => {
      const value = u.data[i + 1]?.[index];
      return value == null ? [] : [{ line, value }];
    })
    .sort((a, b) => distance(a.value) - distance(b.value));

  if (!nearest) return "";
  const time = formatTimestamp(u.data[0][index]!).slice(5, 19);
  return `${format(nearest.value)} at ${time}${nearest.line.label ? `, ${nearest.line.label}` : ""}`;
}

/** Mounts a plot that fills the referenced element. It is recreated if shape changes, and updated if inputs do. */
export function usePlot(
  data: uPlot.AlignedData,
  options: Omit<uPlot.Options, "width" | "height">,
  shape: string,
  inputs: unknown[],
) {
  const ref = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  useEffect(() => {
    const element = ref.current!;
    const size = () => ({ width: element.clientWidth, height: element.clientHeight });
    const u = new uPlot({ ...size(), ms: 1, legend: { show: false }, ...options }, data, element);
    plot.current = u;
    const observer = new ResizeObserver(() => u.setSize(size()));
    observer.observe(element);
    // A canvas does not follow CSS, so redraw when the selected or system theme changes.
    const redraw = () => u.redraw();
    const unsubscribe = theme.subscribe(redraw);
    const systemTheme = matchMedia("(prefers-color-scheme: dark)");
    systemTheme.addEventListener("change", redraw);

    return () => {
      systemTheme.removeEventListener("change", redraw);
      unsubscribe();
      observer.disconnect();
      u.destroy();
    };
  }, [shape]);
  useEffect(() => plot.current?.setData(data), inputs);
  return ref;
}

/** Formats ticks as times of day, or as "12-25 10:00" if they span more than 12 hours. */
function timeLabels(ticks: number[]): string[] {
  const long = ticks.at(-1)! - ticks[0]! > 12 * 3_600_000;
  const format = ticks[1]! - ticks[0]! < 1000 ? formatTimeMillis : formatTime;
  return ticks.map((t) => (long ? formatTimestamp(t).slice(5, 16) : format(t)));
}

/** Returns a y-axis range for the values and baselines. With a baseline, it omits zero if that would hide a small change. */
function yRange(min: number, max: number, { lines }: ChartProps): [number, number] {
  const expected = lines.flatMap((line) => line.band?.map((b) => b.expected) ?? []);
  const [low, high] = [Math.min(min, ...expected), Math.max(max, ...expected)];
  const margin = (high - low) / 4;
  return expected.length > 0 && margin > 0 && low > high / 2 ? [low - margin, high + margin] : valueRange(low, high);
}

/** Leaves room above the lines for the labels of markers. */
function withHeadroom([low, high]: [number, number], { markers = [] }: ChartProps): [number, number] {
  const labels = markers.filter((m) => m.label).length;
  return [low, high + 0.18 * Math.min(labels, markerRows) * (high - low)];
}

export function cssValue(u: uPlot, property: string): string {
  return getComputedStyle(u.root).getPropertyValue(property);
}

/** Calls draw with the canvas clipped to the plot area. */
function clipped({ ctx, bbox }: uPlot, draw: () => void): void {
  ctx.save();
  ctx.beginPath();
  ctx.rect(bbox.left, bbox.top, bbox.width, bbox.height);
  ctx.clip();
  ctx.lineWidth = uPlot.pxRatio;
  ctx.setLineDash([4 * uPlot.pxRatio]);
  draw();
  ctx.restore();
}

/** Draws the baseline, the anomalous periods and the bands. */
function drawBackground(u: uPlot, { lines, periods = [], baseline = [] }: ChartProps): void {
  const { ctx } = u;
  const x = (time: number) => u.valToPos(time, "x", true);
  const y = (value: number) => u.valToPos(value, "y", true);

  const shade = (ranges: Bounds[], color: string) => {
    ctx.fillStyle = cssValue(u, color);
    for (const { from, to } of ranges)
      ctx.fillRect(x(from), u.bbox.top, Math.max(2 * uPlot.pxRatio, x(to) - x(from)), u.bbox.height);
  };

  ctx.globalAlpha = 0.13;
  shade(baseline, "--good");
  shade(periods, "--bad");

  for (const { band = [], color } of lines) {
    ctx.fillStyle = ctx.strokeStyle = cssValue(u, color ?? "--good");
    ctx.globalAlpha = 0.18;
    ctx.beginPath();
    for (const b of band) ctx.lineTo(x(b.time), y(b.upper));
    for (const b of band.toReversed()) ctx.lineTo(x(b.time), y(b.lower));
    ctx.fill();
    ctx.globalAlpha = 1;
    ctx.beginPath();
    for (const b of band) ctx.lineTo(x(b.time), y(b.expected));
    ctx.stroke();
  }
}

/** The number of rows of marker labels. */
const markerRows = 3;

/** Draws a vertical line for each marker, with its label as a flag. Labels that would overlap are stacked or omitted. */
function drawMarkers(u: uPlot, { markers = [] }: ChartProps): void {
  const { ctx, bbox } = u;
  const [gap, rowHeight] = [3 * uPlot.pxRatio, 14 * uPlot.pxRatio];
  ctx.strokeStyle = cssValue(u, "--text");
  ctx.font = font.replace("11", `${11 * uPlot.pxRatio}`);
  ctx.textAlign = "left";
  ctx.textBaseline = "top";
  const rowEnds = new Array<number>(markerRows).fill(0);
  for (const { time, label } of markers.toSorted((a, b) => a.time - b.time)) {
    const x = u.valToPos(time, "x", true);
    const width = ctx.measureText(label).width + 2 * gap;
    const left = x + width > bbox.left + bbox.width ? Math.max(bbox.left, x - width) : x;
    const row = label ? rowEnds.findIndex((end) => end <= left) : 0;
    // Each line starts at its own label, so that it does not cross those of earlier markers.
    const top = bbox.top + (row < 0 ? markerRows : row) * rowHeight;
    ctx.beginPath();
    ctx.moveTo(x, top);
    ctx.lineTo(x, bbox.top + bbox.height);
    ctx.stroke();
    if (row < 0 || !label) continue;
    rowEnds[row] = left + width;
    ctx.fillStyle = cssValue(u, "--line");
    ctx.fillRect(left, top, width, rowHeight - uPlot.pxRatio);
    ctx.fillStyle = cssValue(u, "--text");
    ctx.fillText(label, left + gap, top + uPlot.pxRatio);
  }
}
