// The requests that the timeline of the incidents shows.

import type { BarSeries } from "../../components/bars";
import { requestQueries, slowThresholdSeconds } from "../../model/overview";
import { type Bounds, stepOf } from "../../model/range";
import { formatDuration, millis } from "../../model/time";
import { fetchChart, maxPoints, minStepMillis } from "../metric-chart";

/** The window has at most one bar for this many CSS pixels of its width. */
const barPixels = 6;

/** Loads the failed, slow and other requests to a service. The axis is extended to whole steps. */
export async function fetchRequestCounts(
  service: string,
  bounds: Bounds,
  signal: AbortSignal,
): Promise<{ axis: Bounds; series: BarSeries[] }> {
  const maxBars = Math.min(maxPoints, Math.round(innerWidth / barPixels));
  const step = Math.max(minStepMillis, stepOf(bounds, maxBars));
  const to = Math.floor(bounds.to / minStepMillis) * minStepMillis;
  const steps = Math.max(1, Math.ceil((to - bounds.from) / step));
  const axis = { from: to - steps * step, to };

  // A range excludes its start, and a rate needs the sample there.
  const queries = requestQueries(service, step + minStepMillis);

  const load = async (query: string) => {
    const { series } = await fetchChart(() => query, bounds, maxBars, false, signal);
    const values = new Array<number>(steps).fill(0);

    for (const { time, value } of series[0]?.points ?? []) {
      const i = Math.round((millis(time) - axis.from) / step) - 1;
      if (i >= 0 && i < steps && value > 0) values[i] = value;
    }

    return values;
  };

  const [requests, failures, latencies] = await Promise.all([
    load(queries.requests),
    load(queries.failures),
    load(queries.p90),
  ]);

  if (!requests.some((rate) => rate > 0)) return { axis, series: [] };

  const threshold = slowThresholdSeconds(latencies);
  const slowShares = await load(queries.shareAbove(threshold));

  const count = (perSecond: number) => Math.round((perSecond * step) / 1000);
  const failed = failures.map(count);
  const succeeded = requests.map((rate, i) => Math.max(0, count(rate) - failed[i]!));

  // The durations include the failed requests, which may all be slow.
  const slow = requests.map((rate, i) => Math.max(0, count(rate * Math.min(1, slowShares[i]!)) - failed[i]!));

  return {
    axis,
    series: [
      { label: "Failed", mark: "failed", values: failed },
      { label: `Over ${formatDuration(1000 * threshold)}`, mark: "slow", values: slow },
      { label: "Succeeded", mark: "usual", values: succeeded.map((total, i) => total - slow[i]!) },
    ],
  };
}
