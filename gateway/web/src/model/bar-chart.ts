// The layout of a chart of stacked bars: its ticks and the flags of its markers.

import { position } from "./frame";
import type { Bounds } from "./range";
import { formatDay, formatTime, tickStep } from "./time";

/** An event on the time axis. */
export interface Marker {
  time: number;
  kind: "change" | "page";
  /** The emphasized start of the label. It may be empty. */
  title: string;
  text: string;
}

/** The label of a marker. It touches the line of the marker on one side, or spans the chart. All lengths are CSS pixels. */
export interface Flag {
  marker: Marker;
  x: number;
  side: "left" | "right" | "across";
  /** It is 0 if there is no room for the label. */
  width: number;
  row: number;
}

/** The width of a chart on a phone is below this. */
const narrowPixels = 500;

const maxFlagRows = 2;
const maxFlagPixels = 480;
/** A label is not cut to less than this. */
const minFlagPixels = 130;
/** Slightly more than the mean width of a character of a label. */
const characterPixels = 7;
const flagPaddingPixels = 24;

/** Places the labels of the markers on an axis, so that none overlap. Earlier markers of the list take precedence. */
export function placeFlags(markers: Marker[], axis: Bounds, chartWidth: number): Flag[] {
  const flags: Flag[] = [];

  for (const marker of markers) {
    const x = position(axis, marker.time) * chartWidth;
    if (x >= 0 && x <= chartWidth) flags.push(placeFlag(marker, x, chartWidth, flags));
  }

  return flags;
}

function placeFlag(marker: Marker, x: number, chartWidth: number, placed: Flag[]): Flag {
  const characters = marker.title.length + marker.text.length;
  const wanted = Math.min(maxFlagPixels, characters * characterPixels + flagPaddingPixels);

  if (chartWidth < narrowPixels && placed.length === 0 && wanted > Math.max(x, chartWidth - x)) {
    return { marker, x, side: "across", width: chartWidth, row: 0 };
  }

  // A change usually precedes the page, so its label extends into the baseline.
  const sides = marker.kind === "change" ? (["left", "right"] as const) : (["right", "left"] as const);

  // The label of the page ends with its time, so it is never cut.
  const needed = marker.kind === "change" ? Math.min(wanted, minFlagPixels) : wanted;

  for (let row = 0; row < maxFlagRows; row++) {
    const neighbors = placed.filter((flag) => flag.row === row && flag.width > 0).map(extent);

    for (const side of sides) {
      const room = freeRoom(x, side, chartWidth, neighbors);
      if (room >= needed) return { marker, x, side, width: Math.min(wanted, room), row };
    }
  }

  return { marker, x, side: "left", width: 0, row: 0 };
}

function extent({ x, side, width }: Flag): Bounds {
  if (side === "across") return { from: 0, to: width };
  return side === "left" ? { from: x - width, to: x } : { from: x, to: x + width };
}

/** Returns the distance from x to the next label or to the edge of the chart. It is negative within a label. */
function freeRoom(x: number, side: "left" | "right", chartWidth: number, labels: Bounds[]): number {
  if (side === "left") return x - Math.max(0, ...labels.filter((l) => l.from < x).map((l) => l.to));
  return Math.min(chartWidth, ...labels.filter((l) => l.to > x).map((l) => l.from)) - x;
}

/** A bar is a spike if it exceeds this multiple of the 90th percentile of the bars. */
const spikeFactor = 2.5;
/** With fewer bars, the percentile says too little. */
const minBarsForSpikes = 10;

/** Returns the highest total that is no spike. A backlog that completes at once would otherwise flatten all other bars. */
export function highestWithoutSpikes(totals: number[]): number {
  const sorted = totals.filter((total) => total > 0).sort((a, b) => a - b);
  if (sorted.length < minBarsForSpikes) return sorted.at(-1) ?? 0;

  const limit = spikeFactor * sorted[Math.floor(0.9 * (sorted.length - 1))]!;
  return sorted.findLast((total) => total <= limit)!;
}

/** Returns the distance between the grid lines: a round number of which two reach the highest value. */
export function gridStep(highest: number): number {
  const half = Math.max(1, highest / 2);
  const power = 10 ** Math.floor(Math.log10(half));
  const steps = [1, 1.5, 2, 2.5, 3, 4, 5, 6, 8, 10].map((factor) => factor * power);
  return steps.find((step) => Number.isInteger(step) && step >= half) ?? half;
}

/** The room that the label of a tick needs on each side. */
const tickMarginPixels = 26;

/** A narrow chart has its ticks closer together, so that it has more than one. */
const narrowDensity = 1.5;

/** Returns the labeled times of an axis. They are round in the local time zone. */
export function timeTicks(axis: Bounds, chartWidth: number): { time: number; label: string }[] {
  const step = tickStep(axis.to - axis.from, chartWidth * (chartWidth < narrowPixels ? narrowDensity : 1));
  const zoneOffset = new Date(axis.from).getTimezoneOffset() * 60_000;
  const ticks = [];

  for (let time = Math.ceil((axis.from - zoneOffset) / step) * step + zoneOffset; time <= axis.to; time += step) {
    const x = position(axis, time) * chartWidth;
    if (x >= tickMarginPixels && x <= chartWidth - tickMarginPixels) ticks.push({ time, label: tickLabel(time, step) });
  }

  return ticks;
}

function tickLabel(time: number, stepMillis: number): string {
  const clock = formatTime(time);
  if (stepMillis < 60_000) return clock;

  return stepMillis >= 86_400_000 || clock === "00:00:00" ? formatDay(time) : clock.slice(0, 5);
}
