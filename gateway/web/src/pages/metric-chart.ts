// The data of charts that follow the shared time range.

import { anomaly } from "../api";
import type { ChartSeries } from "../gen/triflow/anomaly/v1/anomaly_pb";
import { expandIntervals } from "../model/promql";
import { type Bounds, closedBounds, fitStart, isFitted, refreshMillis, stepOf } from "../model/range";
import { duration, millis, timestamp } from "../model/time";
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

/** A chart has at least about this many points, whatever its preferred step is. */
const minPoints = 30;

/**
 * Evaluates PromQL, which may use $__interval and $__rate_interval. An empty query is not sent. Unless the user has
 * selected the range, the chart starts at its first point. preferredStep, in milliseconds, widens the step.
 */
export function useMetricChart(
  query: string,
  range: PageRange,
  { detect = false, preferredStep = 0 } = {},
): QueryResult<MetricChart> {
  return useQuery(
    query && `chart ${query} ${range.key} ${detect}`,
    async (signal) => {
      const whole = closedBounds(range, Date.now());

      const fetchIn = (bounds: Bounds) => {
        const points = Math.min(maxPoints, Math.max(minPoints, (bounds.to - bounds.from) / preferredStep));

        return fetchChart(
          (step) => expandIntervals(query, step, whole.to - whole.from),
          bounds,
          points,
          detect,
          signal,
        );
      };

      const chart = await fetchIn(whole);
      if (!isFitted(range) || chart.series.length === 0) return chart;

      const first = Math.min(...chart.series.map((s) => millis(s.points[0]?.time) || whole.to));
      const bounds = fitStart(whole, first - chart.step);
      const needsFinerStep = chart.step > minStepMillis && bounds.to - bounds.from < (whole.to - whole.from) / 2;
      return needsFinerStep ? fetchIn(bounds) : { ...chart, bounds };
    },
    { intervalMillis: refreshMillis(range, 10_000) },
  );
}
