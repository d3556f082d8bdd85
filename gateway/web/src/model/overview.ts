// The range, the service and the threshold of the timeline above the list of incidents.

import type { Incident } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { incidentBounds } from "./incident";
import { niceStep } from "./number";
import type { Bounds } from "./range";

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
