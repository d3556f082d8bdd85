// The range, the service and the queries of the timeline above the list of incidents.

import type { Incident } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { incidentBounds } from "./incident";
import { niceStep } from "./number";
import type { Bounds } from "./range";
import { parseServiceId } from "./service";

/** The shortest time that the timeline shows before the first incident. */
const minMarginMillis = 120_000;

/** Returns the selected range up to now, or else a range that fits the incidents. It ends now if one of them is live. */
export function timelineAxis(incidents: Incident[], selected: Bounds | undefined, now: number): Bounds {
  if (selected) return { from: selected.from, to: selected.from < now ? Math.min(selected.to, now) : selected.to };

  const ranges = incidents.map((incident) => incidentBounds(incident, now));
  const from = Math.min(...ranges.map((r) => r.from));
  const to = Math.max(...ranges.map((r) => r.to));

  const isLive = incidents.some((incident) => incident.live);
  const end = isLive ? Math.max(to, now) : to + minMarginMillis / 2;
  return { from: from - Math.max(minMarginMillis, (end - from) / 12), to: end };
}

/** Returns the ID of the entity that the most incidents affect, or "". The latest one wins a tie. */
export function mostAffected(incidents: Incident[]): string {
  const counts = new Map<string, number>();
  for (const { view } of incidents) {
    const id = view?.impact?.entityId;
    if (id) counts.set(id, (counts.get(id) ?? 0) + 1);
  }

  const [first] = [...counts].sort((a, b) => b[1] - a[1]);
  return first?.[0] ?? "";
}

/**
 * Returns PromQL for the rates of the requests to a service, or to all services. Unlike the span metrics, these series
 * count a status of 500 as a failure even if the span has no error.
 */
export function requestQueries(service: string, windowMillis: number) {
  const { name, namespace, environment } = parseServiceId(service);
  const labels = { service_name: name, service_namespace: namespace, deployment_environment_name: environment };

  const matchers = Object.entries(labels)
    .filter(([, value]) => value)
    .map(([label, value]) => `${label}=${JSON.stringify(value)}`);

  const rate = (metric: string) => `sum(rate(triflow_instance_${metric}{${matchers.join(", ")}}[${windowMillis}ms]))`;

  return {
    requests: rate("requests_total"),
    failures: rate("requests_failed_total"),
    p90: `histogram_quantile(0.9, ${rate("latency_seconds")})`,
    shareAbove: (seconds: number) => `histogram_fraction(${seconds}, +Inf, ${rate("latency_seconds")})`,
  };
}

/** A request is slow if it takes this multiple of the usual 90th percentile. The factor is a guess. */
const slowFactor = 3;
const minSlowSeconds = 0.1;

/** Returns a round duration above which a request is slow, given the 90th percentile of each step, or 0 without data. */
export function slowThresholdSeconds(percentiles: number[]): number {
  const sorted = percentiles.filter((seconds) => seconds > 0).sort((a, b) => a - b);

  // Incidents can fill more than half of the timeline, so the lower quartile stands for the usual value.
  const usual = sorted[Math.floor(sorted.length / 4)] ?? 0;
  return niceStep(Math.max(minSlowSeconds, slowFactor * usual));
}
