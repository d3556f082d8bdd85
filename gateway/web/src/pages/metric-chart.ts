// The data of charts that follow the shared time range.

import { anomaly } from "../api";
import type { ChartSeries } from "../gen/triflow/anomaly/v1/anomaly_pb";
import { expandIntervals } from "../model/promql";
import { type Bounds, closedBounds, refreshMillis, stepOf } from "../model/range";
import { duration, timestamp } from "../model/time";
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

export const maxPoints = 400;
/** The resolution of span metrics. */
export const minStepMillis = 5000;

/** Evaluates the PromQL that query returns for a step in milliseconds. */
export async function fetchChart(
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
