// Time series formatting and chart data.

import type { Series, SeriesPoints } from "../gen/triflow/anomaly/v1/anomaly_pb";
import { formatPercent, formatShort } from "./number";
import { formatDuration, millis } from "./time";

/** Samples in time order. Times are epoch milliseconds. */
export interface Samples {
  times: Float64Array;
  values: Float64Array;
}

export function toSamples(points: SeriesPoints): Samples {
  return { times: Float64Array.from(points.times, millis), values: Float64Array.from(points.values) };
}

/** Formats a value. The names of Triflow's derived series imply a unit; other series are unitless. */
export function formatValue(name: string, value: number): string {
  if (/\.(latency|self_time)\./.test(name)) return formatDuration(value * 1000);
  if (name.endsWith(".ratio")) return formatPercent(value);
  if (name.endsWith(".rate")) return `${formatShort(value)}/s`;
  return formatShort(value);
}

const displayNames: Record<string, string> = {
  "service.request.rate": "Request rate",
  "service.error.ratio": "Error rate",
  "service.latency.p90": "Latency (p90)",
  "service.self_time.p90": "Self time (p90)",
  "service.own_error.ratio": "Originating error rate",
  "service.root.ratio": "Root span ratio",
  "edge.request.rate": "Call rate",
  "edge.error.ratio": "Call error rate",
  "edge.latency.p90": "Call latency (p90)",
  "edge.fanout": "Calls per request",
  "log.template.rate": "Log rate",
};

/** Returns the display name of a series. OTLP metric names are returned unchanged. */
export function seriesTitle(name: string): string {
  return displayNames[name] ?? name;
}

/** Returns the service ("cart") or edge ("cart → db") of a series, followed by its other labels. */
export function seriesSubject(series: Series): string {
  const { service, client, server, ...rest } = series.labels;
  const subject = client && server ? `${client} → ${server}` : (service ?? "");
  const more = Object.entries(rest).map(([k, v]) => `${k}=${v}`);
  return [subject, ...more].filter(Boolean).join(" · ");
}

/** Reports whether two series have the same name and labels. */
export function sameSeries(a: Series | undefined, b: Series | undefined): boolean {
  if (!a || !b || a.name !== b.name) return false;
  const keys = Object.keys(a.labels);
  return keys.length === Object.keys(b.labels).length && keys.every((k) => a.labels[k] === b.labels[k]);
}

/** A box of width × height that shows times [from, to] and values [low, high]. */
export interface Box {
  width: number;
  height: number;
  from: number;
  to: number;
  low: number;
  high: number;
}

export function x(box: Box, time: number): number {
  return box.to > box.from ? ((time - box.from) / (box.to - box.from)) * box.width : 0;
}

export function y(box: Box, value: number): number {
  return box.high > box.low ? box.height - ((value - box.low) / (box.high - box.low)) * box.height : box.height / 2;
}

/** The box that holds all lines; it starts at 0 as none of our figures is negative by nature, but follows those that are. */
export function fit(lines: Samples[], width: number, height: number, extra: number[] = []): Box {
  let [from, to, low, high] = [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, 0, 0];
  for (const l of lines) {
    for (const t of l.times) {
      if (t < from) from = t;
      if (t > to) to = t;
    }
    for (const v of l.values) {
      if (v < low) low = v;
      if (v > high) high = v;
    }
  }
  for (const v of extra) {
    if (v < low) low = v;
    if (v > high) high = v;
  }
  if (from > to) [from, to] = [0, 1];
  if (low === high) high = low + 1;
  return { width, height, from, to, low, high: high + (high - low) * 0.06 };
}

/** SVG path of a line. A pause of more than three usual steps breaks it: nothing is drawn where nothing is known. */
export function path(l: Samples, box: Box): string {
  const gap = usualStep(l.times) * 3;
  let out = "";
  for (let i = 0; i < l.times.length; i++) {
    const joined = i > 0 && l.times[i]! - l.times[i - 1]! <= gap;
    out += `${joined ? "L" : "M"}${x(box, l.times[i]!).toFixed(1)} ${y(box, l.values[i]!).toFixed(1)}`;
  }
  return out;
}

function usualStep(times: Float64Array): number {
  if (times.length < 2) return Number.POSITIVE_INFINITY;
  const steps = times.slice(1).map((t, i) => t - times[i]!);
  steps.sort();
  return steps[steps.length >> 1]!;
}

/** Index of the point nearest to a time; −1 without points. */
export function nearest(l: Samples, time: number): number {
  let best = -1;
  for (let i = 0; i < l.times.length; i++) {
    if (best < 0 || Math.abs(l.times[i]! - time) < Math.abs(l.times[best]! - time)) best = i;
  }
  return best;
}
