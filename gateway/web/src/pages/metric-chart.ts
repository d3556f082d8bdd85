// The data of charts that follow the shared time range.

import { create } from "@bufbuild/protobuf";
import { anomaly, diagnosis } from "../api";
import type { ChartSeries } from "../gen/triflow/anomaly/v1/anomaly_pb";
import { type Change, ChangeKind, ChangeSchema } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { type Deploy, inferDeploys, transitionPeriod } from "../model/deploys";
import { expandIntervals, versionActivity } from "../model/promql";
import { type Bounds, closedBounds, refreshMillis, searchTimes, stepOf } from "../model/range";
import { duration, formatDuration, millis, timestamp } from "../model/time";
import { type QueryResult, useQuery } from "../query";
import type { PageRange } from "../range";

export interface MetricChart {
  series: ChartSeries[];
  warnings: string[];
  bounds: Bounds;
  /** In milliseconds. */
  step: number;
  detect: boolean;
}

const maxPoints = 400;
/** The resolution of span metrics. */
const minStepMillis = 5000;

/** Evaluates the PromQL that query returns for a step in milliseconds. */
async function fetchChart(
  query: (step: number) => string,
  bounds: Bounds,
  points: number,
  detect: boolean,
  signal: AbortSignal,
): Promise<MetricChart> {
  const step = Math.max(minStepMillis, stepOf(bounds, points));
  // The steps are counted from the end, so that a long step does not hide the latest data.
  const end = Math.floor(bounds.to / minStepMillis) * minStepMillis;
  const start = end - Math.max(1, Math.ceil((end - bounds.from) / step)) * step;

  const { series, warnings } = await anomaly.chartMetrics(
    { query: query(step), startTime: timestamp(start), endTime: timestamp(end), step: duration(step), detect },
    { signal },
  );

  return { series, warnings, bounds, step, detect };
}

/** Evaluates PromQL, which may use $__interval and $__rate_interval. An empty query is not sent. */
export function useMetricChart(query: string, range: PageRange, { detect = false } = {}): QueryResult<MetricChart> {
  return useQuery(
    query && `chart ${query} ${range.key} ${detect}`,
    (signal) => {
      const bounds = closedBounds(range, Date.now());

      return fetchChart(
        (step) => expandIntervals(query, step, bounds.to - bounds.from),
        bounds,
        maxPoints,
        detect,
        signal,
      );
    },
    { intervalMillis: refreshMillis(range, 10_000) },
  );
}

/** Just below the limit of the API. */
const maxDetailPoints = 1990;

/**
 * Returns the times with requests by version. A deploy and its rollback can fall within one step of a long
 * range, so the period in which the versions change is read again in more detail.
 */
async function fetchActivity(id: string, bounds: Bounds, signal: AbortSignal) {
  const read = async (period: Bounds, points: number) => {
    const { series, step } = await fetchChart((step) => versionActivity(id, step), period, points, false, signal);
    const times = (s: ChartSeries) => s.points.map((p) => millis(p.time));
    return { step, activity: new Map(series.map((s) => [s.labels.service_version ?? "", times(s)])) };
  };

  const coarse = await read(bounds, maxPoints);
  const period = transitionPeriod(coarse.activity);
  if (!period || coarse.step === minStepMillis) return coarse;

  return read(
    { from: Math.max(bounds.from, period.from - coarse.step), to: Math.min(bounds.to, period.to + coarse.step) },
    maxDetailPoints,
  );
}

/** A reported deploy and a change of service.version this close together are the same deploy. */
const rolloutMillis = 10 * 60_000;

/**
 * Returns the changes of a service, latest first: up to 200 reported ones, and the deploys that its spans
 * show. An empty ID disables the query.
 */
export function useChanges(id: string, range: PageRange): QueryResult<Change[]> {
  return useQuery(
    id && `changes ${id} ${range.key}`,
    async (signal) => {
      const [{ changes }, { activity, step }] = await Promise.all([
        diagnosis.listChanges({ service: id, ...searchTimes(range, Date.now()), pageSize: 200 }, { signal }),
        fetchActivity(id, closedBounds(range, Date.now()), signal),
      ]);

      const isReported = ({ version, time }: Deploy) =>
        changes.some((c) => c.version === version && Math.abs(millis(c.time) - time) < rolloutMillis + step);

      const description = `seen in service.version, to within ${formatDuration(step)}`;

      const observed = inferDeploys(activity)
        .filter((d) => !isReported(d))
        .map((d) =>
          create(ChangeSchema, { ...d, time: timestamp(d.time - step), kind: ChangeKind.DEPLOY, description }),
        );

      return [...changes, ...observed].sort((a, b) => millis(b.time) - millis(a.time));
    },
    { intervalMillis: refreshMillis(range, 10_000) },
  );
}

/** Names a change: "deploy 3.3.0" or "restart". */
export function changeLabel({ kind, version, reason }: Change): string {
  return reason || `${ChangeKind[kind].toLowerCase()} ${kind === ChangeKind.DEPLOY ? version : ""}`.trim();
}

export function toMarkers(changes: Change[] = []) {
  return changes.map((c) => ({ time: millis(c.time), label: changeLabel(c) }));
}
