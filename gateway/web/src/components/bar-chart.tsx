import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { type Flag, gridStep, type Marker, placeFlags, timeTicks } from "../model/bar-chart";
import { position } from "../model/frame";
import { formatShort } from "../model/number";
import type { Bounds } from "../model/range";
import { formatDuration, formatTime } from "../model/time";
import type { Mark } from "../model/view";
import { useTimeSelection } from "./time-selection";
import "./bar-chart.css";

/** One part of the bars, with a count for each step. */
export interface BarSeries {
  label: string;
  mark: Mark;
  values: number[];
}

export interface BarChartProps {
  title: string;
  /** Follows the length of a step. */
  hint?: string;
  axis: Bounds;
  /** The first is at the bottom. All have the same length. */
  series: BarSeries[];
  /** The height of the bars and of the room above them, in CSS pixels. */
  height: number;
  headroom: number;
  markers?: Marker[];
  /** SVG elements behind the bars. */
  background?: ComponentChildren;
  /** Rows between the bars and the labels of the time axis. */
  lanes?: ComponentChildren;
  onSelect: (selected: Bounds, e: PointerEvent) => void;
}

const flagRowPixels = 26;

/** Formats a position (0 to 1) as a CSS or SVG length. */
export const percent = (share: number) => `${(100 * share).toFixed(3)}%`;

/** Counts over time as stacked bars. Pointing at a bar shows its counts, and dragging selects a period. */
export function BarChart(props: BarChartProps) {
  const { title, hint = "", axis, series, height, headroom, markers = [], background, lanes, onSelect } = props;
  const [plot, width] = useWidth();
  const { pointed, selected, handlers } = useTimeSelection(axis, onSelect);

  const steps = series[0]?.values.length ?? 0;
  const stepMillis = (axis.to - axis.from) / steps;

  const pointedStep =
    pointed === undefined || steps === 0 ? undefined : Math.min(steps - 1, Math.floor(pointed * steps));

  const present = series.filter(({ values }) => values.some((value) => value > 0));

  const flags = placeFlags(markers, axis, width);
  const flagsHeight = flagRowPixels * Math.max(0, ...flags.map((flag) => flag.row + 1));

  return (
    <section class="bar-chart" aria-label={title}>
      <div class="heading">
        <h2>{title}</h2>
        {steps > 0 && (
          <p class="wide-only">
            {pointedStep === undefined
              ? `per ${formatDuration(stepMillis)}${hint && `. ${hint}`}`
              : `at ${formatTime(axis.from + pointedStep * stepMillis)}`}
          </p>
        )}
        <ul class="bar-legend is-end">
          {present.toReversed().map(({ label, mark, values }) => (
            <li key={mark} class={`mark-${mark}`}>
              {label}{" "}
              {pointedStep !== undefined && <b class="num">{formatShort(Math.round(values[pointedStep] ?? 0))}</b>}
            </li>
          ))}
        </ul>
      </div>
      <div class={lanes ? "bar-plot has-lanes" : "bar-plot"} ref={plot}>
        <div class="bar-area" style={{ paddingTop: `${flagsHeight}px` }}>
          <svg height={height} role="img" aria-label={`Chart: ${title}`} {...handlers}>
            {background}
            {present.length > 0 && <Bars series={present} height={height} headroom={headroom} />}
            <line class="is-axis" x2="100%" y1={height - 0.5} y2={height - 0.5} />
            {selected && (
              <rect
                class="is-selected"
                x={percent(selected.from)}
                width={percent(selected.to - selected.from)}
                height={height}
              />
            )}
          </svg>
          {flags.map((flag, i) => (
            <MarkerFlag key={i} flag={flag} />
          ))}
        </div>
        {lanes}
        <div class="bar-ticks" aria-hidden="true">
          {timeTicks(axis, width).map(({ time, label }) => (
            <span key={time} style={{ left: percent(position(axis, time)) }}>
              {label}
            </span>
          ))}
        </div>
      </div>
    </section>
  );
}

/** The share of a step that its bar fills. */
const barShare = 0.74;
/** Keeps a small count visible beside a large one. */
const lowestBarPixels = 2;

/** The grid and the bars. */
function Bars({ series, height, headroom }: { series: BarSeries[]; height: number; headroom: number }) {
  const steps = series[0]!.values.length;
  const totals = series[0]!.values.map((_, i) => series.reduce((sum, { values }) => sum + (values[i] || 0), 0));
  const grid = gridStep(Math.max(...totals));
  const scale = (height - headroom) / (2 * grid);

  const stack = (step: number) => {
    let top = height - 1;

    return series.map(({ mark, values }) => {
      const value = values[step] || 0;
      if (value <= 0) return null;

      const size = Math.max(lowestBarPixels, value * scale - 1);
      const y = top - size;
      top = y - 1;

      const x = percent((step + (1 - barShare) / 2) / steps);

      return (
        <rect
          key={mark}
          class={`is-bar mark-${mark}`}
          x={x}
          y={y}
          width={percent(barShare / steps)}
          height={size}
          rx="1.5"
        />
      );
    });
  };

  return (
    <>
      {[0, grid, 2 * grid].map((value) => {
        const y = Math.round(height - value * scale) - 0.5;

        return (
          <g key={value}>
            <line class="is-grid" x2="100%" y1={y} y2={y} />
            <text x="-8" y={y + 4} text-anchor="end">
              {formatShort(value)}
            </text>
          </g>
        );
      })}
      {totals.map((_, step) => (
        <g key={step}>{stack(step)}</g>
      ))}
    </>
  );
}

/** The vertical line of a marker, with its label if that fits. */
function MarkerFlag({ flag: { marker, x, side, width, row } }: { flag: Flag }) {
  return (
    <div class={`bar-marker is-${marker.kind}`} style={{ left: `${x}px`, top: `${row * flagRowPixels}px` }}>
      <span
        class={width > 0 ? `bar-flag is-${side}` : "sr-only"}
        style={{ maxWidth: `${width}px` }}
        title={`${formatTime(marker.time)} ${marker.title} ${marker.text}`}
      >
        <b>{marker.title}</b> {marker.text}
      </span>
    </div>
  );
}

/** Returns a reference for an element, and the current width of that element. */
function useWidth() {
  const element = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(0);

  useLayoutEffect(() => {
    const measure = () => setWidth(element.current?.clientWidth ?? 0);
    const observer = new ResizeObserver(measure);
    observer.observe(element.current!);
    measure();

    return () => observer.disconnect();
  }, []);

  return [element, width] as const;
}
