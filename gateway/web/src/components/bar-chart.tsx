import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { type Flag, type Marker, placeFlags, timeTicks } from "../model/bar-chart";
import { position } from "../model/frame";
import { formatShort } from "../model/number";
import type { Bounds } from "../model/range";
import { formatDuration, formatTime } from "../model/time";
import { type BarSeries, Bars, percent } from "./bars";
import { useTimeSelection } from "./time-selection";
import "./bar-chart.css";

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
          {flags.map((flag, i) => (
            <MarkerFlag key={i} flag={flag} />
          ))}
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

/** The vertical line of a marker, with its label if that fits. */
function MarkerFlag({ flag: { marker, x, side, width, row } }: { flag: Flag }) {
  return (
    <div class={`bar-marker is-${marker.kind}`} style={{ left: `${x}px`, top: `${row * flagRowPixels}px` }}>
      <span
        class={width > 0 ? `bar-flag is-${side}` : "sr-only"}
        style={side === "across" ? { left: `${-x}px`, width: `${width}px` } : { maxWidth: `${width}px` }}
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
