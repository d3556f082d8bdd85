// Time series charts drawn with uPlot. Import them through chart.tsx.
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { chartData, formatValue, type Samples, valueRange } from "../model/series";
import { formatTime, formatTimestamp } from "../model/time";
import { theme } from "../theme";

/** The baseline and time range of an anomaly. */
export interface Annotation {
  /** The expected value and range at each scored point, in time order. */
  band: { time: number; expected: number; lower: number; upper: number }[];
  /** The anomalous period, in epoch milliseconds. */
  from: number;
  to: number;
}

/** A small trend line without axes. tone is a CSS class that sets its color. */
export function Sparkline({ samples, tone = "" }: { samples: Samples | undefined; tone?: string }) {
  const ref = usePlot(
    samples,
    { axes: [{ show: false }, { show: false }], cursor: { show: false }, padding: [1, 0, 1, 0] },
    [tone],
  );
  return <div ref={ref} class={`sparkline ${tone}`} aria-hidden="true" />;
}

/** A line chart that shows values on hover. name and unit are as in formatValue. */
export function Chart({
  name,
  unit,
  samples,
  annotation,
  label,
}: {
  name: string;
  unit: string;
  samples: Samples;
  annotation?: Annotation;
  label: string;
}) {
  const [readout, setReadout] = useState("");
  const axis: uPlot.Axis = {
    stroke: (u) => cssValue(u, "--text-muted"),
    font: "11px system-ui, sans-serif",
    ticks: { show: false },
  };
  const showReadout = (u: uPlot) => {
    const [time, value] = u.data.map((column) => column[u.cursor.idx ?? -1]);
    setReadout(time == null || value == null ? "" : `${formatValue(name, value, unit)} at ${formatTime(time)}`);
  };
  const ref = usePlot(
    samples,
    {
      axes: [
        { ...axis, size: 22, space: 80, grid: { show: false }, values: (_, ticks) => timeLabels(ticks) },
        {
          ...axis,
          size: 64,
          space: 22,
          grid: { stroke: (u) => cssValue(u, "--line"), width: 1 },
          values: (_, ticks) => ticks.map((v) => formatValue(name, v, unit)),
        },
      ],
      scales: {
        y: { range: (_, min, max) => (annotation ? bandRange(min, max, annotation) : valueRange(min, max)) },
      },
      cursor: { y: false, drag: { x: false, y: false } },
      hooks: { setCursor: [showReadout], drawAxes: [(u) => annotation && drawAnnotation(u, annotation)] },
    },
    [name, unit, JSON.stringify(annotation)],
  );
  return (
    <div class="chart" role="img" aria-label={label}>
      <div ref={ref} class="chart-plot" />
      <span class="chart-readout">{readout}</span>
    </div>
  );
}

/** Mounts a plot that fills the referenced element. It is recreated only when deps change. */
function usePlot(samples: Samples | undefined, options: Partial<uPlot.Options>, deps: unknown[]) {
  const ref = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  useEffect(() => {
    const element = ref.current!;
    const size = () => ({ width: element.clientWidth, height: element.clientHeight });
    const u = new uPlot(
      {
        ...size(),
        ms: 1,
        legend: { show: false },
        series: [{}, { stroke: (u) => cssValue(u, "color"), width: 1.4, points: { show: false } }],
        scales: { y: { range: (_, min, max) => valueRange(min, max) } },
        ...options,
      },
      [[], []],
      element,
    );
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
  }, deps);
  useEffect(() => {
    plot.current?.setData(samples ? chartData(samples) : [[], []]);
  }, [samples, ...deps]);
  return ref;
}

/** Formats ticks as times of day, or as "12-25 10:00" if they span more than 12 hours. */
function timeLabels(ticks: number[]): string[] {
  const long = ticks.at(-1)! - ticks[0]! > 12 * 3_600_000;
  return ticks.map((t) => (long ? formatTimestamp(t).slice(5, 16) : formatTime(t)));
}

/** Returns a y-axis range for the values and the baseline. It omits zero if that would hide a small change. */
function bandRange(min: number, max: number, { band }: Annotation): [number, number] {
  const expected = band.map((b) => b.expected);
  const [low, high] = [Math.min(min, ...expected), Math.max(max, ...expected)];
  const margin = (high - low) / 4;
  return margin > 0 && low > high / 2 ? [low - margin, high + margin] : valueRange(low, high);
}

function cssValue(u: uPlot, property: string): string {
  return getComputedStyle(u.root).getPropertyValue(property);
}

function drawAnnotation(u: uPlot, { band, from, to }: Annotation): void {
  const { ctx } = u;
  const { left, top, width, height } = u.bbox;
  const x = (time: number) => u.valToPos(time, "x", true);
  const y = (value: number) => u.valToPos(value, "y", true);
  ctx.save();
  ctx.beginPath();
  ctx.rect(left, top, width, height);
  ctx.clip();

  ctx.globalAlpha = 0.13;
  ctx.fillStyle = cssValue(u, "--bad");
  ctx.fillRect(x(from), top, Math.max(2 * uPlot.pxRatio, x(to) - x(from)), height);
  ctx.fillStyle = cssValue(u, "--good");
  ctx.globalAlpha = 0.2;
  ctx.beginPath();
  for (const b of band) ctx.lineTo(x(b.time), y(b.upper));
  for (const b of [...band].reverse()) ctx.lineTo(x(b.time), y(b.lower));
  ctx.fill();

  ctx.globalAlpha = 1;
  ctx.strokeStyle = cssValue(u, "--good");
  ctx.lineWidth = uPlot.pxRatio;
  ctx.setLineDash([4 * uPlot.pxRatio]);
  ctx.beginPath();
  for (const b of band) ctx.lineTo(x(b.time), y(b.expected));
  ctx.stroke();
  ctx.restore();
}
