// Time series formatting and chart data.

import type { Entities, Series, SeriesPoints } from "../gen/triflow/anomaly/v1/anomaly_pb";
import { formatPercent, formatShort } from "./number";
import { serviceLabel } from "./service";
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
  if (/\.(latency|self_time)\.|^edge\..*\.p90$/.test(name)) return formatDuration(value * 1000);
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
  "edge.transit.p90": "Network and queueing time (p90)",
  "edge.connect.p90": "Connection wait (p90)",
  "edge.fanout": "Calls per request",
  "log.template.rate": "Log rate",
};

/** Returns the display name of a series. OTLP metric names are returned unchanged. */
export function seriesTitle(name: string): string {
  return displayNames[name] ?? name;
}

/** Labels that `seriesSubject` shows as entities or omits. */
const entityLabel = /^(service|service_id|resource_id|service\.instance\.id|k8s\.(pod|node)\.name)$/;

/** Returns the service ("cart") or edge ("cart → db") of a series, followed by its entities and other labels. */
export function seriesSubject({ name, labels }: Series, entities?: Entities): string {
  const service = (label: string) => serviceLabel(labels[`${label}_id`] ?? labels[label] ?? "");
  if (name.startsWith("edge.")) return `${service("client")} → ${service("server")}`;
  const { workload, pod, host, instance } = entities ?? {};
  const more = Object.entries(labels).filter(([k, v]) => !entityLabel.test(k) && !(k === "host.name" && v === host));
  return [
    service("service"),
    workload,
    pod && `pod ${pod}`,
    instance && instance !== pod && instance !== host && `instance ${instance}`,
    host && `host ${host}`,
    ...more.map(([k, v]) => `${k}=${v}`),
  ]
    .filter(Boolean)
    .join(" · ");
}

/** Reports whether two series have the same name and labels. */
export function sameSeries(a: Series | undefined, b: Series | undefined): boolean {
  if (!a || !b || a.name !== b.name) return false;
  const keys = Object.keys(a.labels);
  return keys.length === Object.keys(b.labels).length && keys.every((k) => a.labels[k] === b.labels[k]);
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
