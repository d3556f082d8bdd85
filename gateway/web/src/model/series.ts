// Time series formatting and chart data.

import type { ChartPoint, Entities, Series } from "../gen/triflow/anomaly/v1/anomaly_pb";
import { formatBytes, formatPercent, formatShort } from "./number";
import { serviceLabel } from "./service";
import { formatDuration, millis } from "./time";

/** Samples in time order. Times are epoch milliseconds. */
export interface Samples {
  times: Float64Array;
  values: Float64Array;
}

/** The number of CSS properties --series-0, --series-1 and so on. */
export const colorCount = 16;

/** A series in a chart. */
export interface Line {
  samples: Samples;
  /** The expected value and range at each scored point, in time order. */
  band?: { time: number; expected: number; lower: number; upper: number }[];
  /** Distinguishes the line from others. */
  label?: string;
  /** The name of a CSS property. Defaults to the accent color. */
  color?: string;
}

export function toLine(points: (Pick<ChartPoint, "time" | "value"> & Partial<Pick<ChartPoint, "band">>)[]): Line {
  return {
    samples: {
      times: Float64Array.from(points, (p) => millis(p.time)),
      values: Float64Array.from(points, (p) => p.value),
    },
    band: points.flatMap((p) => (p.band ? [{ ...p.band, time: millis(p.time) }] : [])),
  };
}

const unitMillis = new Map(Object.entries({ ns: 1e-6, us: 1e-3, ms: 1, s: 1000, min: 60_000, h: 3_600_000 }));

/** Formats a value with a UCUM unit. A dimensionless value is a percentage if its name indicates a fraction. */
export function formatValue(name: string, value: number, unit: string): string {
  const symbol = unit.replace(/\{.*?\}|^1\b/g, "");
  if (symbol.endsWith("/s")) return `${formatValue("", value, symbol.slice(0, -2))}/s`;
  if (unitMillis.has(symbol)) return formatDuration(value * unitMillis.get(symbol)!);
  if (symbol === "By") return formatBytes(value);
  if (unit === "1" && /[._ ](ratio|utilization)\b/.test(name)) return formatPercent(value);
  return `${formatShort(value)} ${symbol === "Cel" ? "°C" : symbol}`.trimEnd();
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
  "edge.transit.p90": "Network and queueing time (p90)",
  "edge.connect.p90": "Connection wait (p90)",
  "edge.fanout": "Calls per request",
  "log.template.rate": "Log rate",
  "log.template.records": "Log records",
  "resource.multivariate": "Several metrics",
};

/** Returns the display name of a series. OTLP metric names are returned unchanged. */
export function seriesTitle(name: string): string {
  return displayNames[name] ?? name;
}

/** Labels that `seriesSubject` shows as entities or omits. */
const entityLabel = /^(service|service_id|resource_id|service\.instance\.id|k8s\.(pod|node|namespace)\.name)$/;

/** Returns the service ("cart") or edge ("cart → db") of a series, followed by its entities and other labels. */
export function seriesSubject({ name, labels }: Series, entities?: Entities): string {
  const service = (label: string) => serviceLabel(labels[`${label}_id`] ?? labels[label] ?? "");
  if (name.startsWith("edge.")) return `${service("client")} → ${service("server")}`;
  return [service("service"), ...entityNames(entities), ...seriesAttributes({ labels }, entities)].join(" · ");
}

/** Names the entities other than the service. */
export function entityNames(entities?: Entities): string[] {
  const { workload = "", pod = "", host = "", instance = "" } = entities ?? {};

  return [
    workload,
    pod && `pod ${pod}`,
    instance && instance !== pod && instance !== host ? `instance ${instance}` : "",
    host && `host ${host}`,
  ].filter(Boolean);
}

/** Returns the labels that do not name an entity, as sorted "key=value" pairs. */
export function seriesAttributes({ labels }: Pick<Series, "labels">, entities?: Entities): string[] {
  return Object.entries(labels)
    .filter(([k, v]) => !entityLabel.test(k) && !(k === "host.name" && v === entities?.host))
    .map(([k, v]) => `${k}=${v}`)
    .sort();
}

/** Returns a y-axis range that includes zero and all given values, with some headroom. */
export function valueRange(...values: number[]): [number, number] {
  const finite = values.filter(Number.isFinite);
  const [min, max] = [Math.min(0, ...finite), Math.max(0, ...finite)];
  return [min, min + (max - min || 1) * 1.06];
}

/** Returns uPlot columns. A null breaks the line at each gap longer than three median intervals. */
export function chartData({ times, values }: Samples): [number[], (number | null)[]] {
  const intervals = times
    .slice(1)
    .map((time, i) => time - times[i]!)
    .sort();

  const median = intervals[intervals.length >> 1] ?? 0;
  const xs: number[] = [];
  const ys: (number | null)[] = [];
  times.forEach((time, i) => {
    if (i > 0 && time - times[i - 1]! > 3 * median) {
      xs.push(time - median);
      ys.push(null);
    }

    xs.push(time);
    ys.push(Number.isFinite(values[i]) ? values[i]! : null);
  });
  return [xs, ys];
}

/** Returns the name to pass to formatValue for a series that has only a title. Some senders use the unit "1" for counts. */
export function seriesNameOf(title: string, unit: string, values: number[]): string {
  return unit === "1" && values.every((v) => v <= 1) ? `${title} ratio` : title;
}

/**
 * Returns the colors of some lines. A single line of failures is red. No two lines share a color, except that the
 * lines beyond the colorCount highest peaks are gray.
 */
export function lineColors(series: { points: { value: number }[] }[], showsFailures: boolean): string[] {
  if (showsFailures && series.length === 1) return ["--bad"];

  const peaks = series.map((s) => s.points.reduce((peak, p) => Math.max(peak, Math.abs(p.value) || 0), 0));
  const highest = [...series.keys()].sort((a, b) => peaks[b]! - peaks[a]!).slice(0, colorCount);

  // The colors follow the order of the lines, so that they stay when the peaks change.
  highest.sort((a, b) => a - b);
  return series.map((_, i) => (highest.includes(i) ? `--series-${highest.indexOf(i)}` : "--series-other"));
}

/** Reports whether the name of a series, or a query, is about failures. */
export const namesFailures = (text: string): boolean => /error|fail/i.test(text);
