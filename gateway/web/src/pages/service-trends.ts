// The data of the sparklines in the list of services.

import { getJson } from "../api";
import { escapeRegex } from "../model/promql";
import { type Bounds, closedBounds, fitStart, refreshMillis } from "../model/range";
import type { Samples } from "../model/series";
import { parseServiceId, seriesServiceId } from "../model/service";
import { useQuery } from "../query";
import type { PageRange } from "../range";

/** Request rate, error rate and p90 latency by service ID. */
export interface Trends {
  bounds: Bounds;
  rate: Map<string, Samples>;
  errors: Map<string, Samples>;
  latency: Map<string, Samples>;
}

/** Trends cover this time before the end of the range. */
export const trendMillis = 20 * 60_000;
const stepSeconds = 20;
/** Keeps the URL of a request short. */
const namesPerRequest = 50;

interface Matrix {
  data: { result: { metric: Record<string, string>; values: [number, string][] }[] };
}

/** Loads the trends of the services that are shown. The trends of all services would be megabytes. */
export function useTrends(ids: string[], range: PageRange): Trends | undefined {
  const names = [...new Set(ids.map((id) => parseServiceId(id).name))].sort();

  return useQuery(
    `service trends ${range.key} ${JSON.stringify(names)}`,
    async () => {
      const end = Math.floor(closedBounds(range, Date.now()).to / 5000) * 5000;
      const whole = { from: end - trendMillis, to: end };

      const [rate, errors, latency] = await Promise.all([
        fetchSeries("triflow_service_request_rate", names, whole),
        fetchSeries("triflow_service_error_ratio", names, whole),
        fetchSeries("triflow_service_latency_p90_seconds", names, whole),
      ]);

      const first = Math.min(end, ...[...rate.values()].map((s) => s.times[0] ?? end));
      return { bounds: fitStart(whole, first), rate, errors, latency };
    },
    { intervalMillis: refreshMillis(range, 10_000) },
  ).data;
}

async function fetchSeries(metric: string, names: string[], { from, to }: Bounds): Promise<Map<string, Samples>> {
  const found = new Map<string, Samples>();

  for (let i = 0; i < names.length; i += namesPerRequest) {
    const pattern = names
      .slice(i, i + namesPerRequest)
      .map(escapeRegex)
      .join("|");

    const { data } = await getJson<Matrix>("/prometheus/api/v1/query_range", {
      query: `avg_over_time(${metric}{service=~${JSON.stringify(pattern)}}[${stepSeconds}s])`,
      start: `${from / 1000}`,
      end: `${to / 1000}`,
      step: `${stepSeconds}`,
    });

    for (const { metric: labels, values } of data.result) {
      found.set(seriesServiceId({ labels }), {
        times: Float64Array.from(values, ([seconds]) => 1000 * seconds),
        values: Float64Array.from(values, ([, value]) => Number(value)),
      });
    }
  }

  return found;
}
