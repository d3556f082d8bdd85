import { prometheusList } from "../../completion";
import { Chart } from "../../components/chart";
import { QueryView } from "../../components/states";
import type { ChartSeries } from "../../gen/triflow/anomaly/v1/anomaly_pb";
import type { Difference, Fact } from "../../gen/triflow/diagnosis/v1/diff_pb";
import { chartBounds, chartQueries, periodBounds, type Scope } from "../../model/difference";
import {
  defaultQuery,
  distinctLabels,
  expandIntervals,
  formatLabels,
  prometheusName,
  resourceMatchers,
  unitOf,
} from "../../model/promql";
import { absolute, type Bounds, rangeLabel } from "../../model/range";
import { formatValue, type Line, lineColors, namesFailures, toLine } from "../../model/series";
import { serviceLabel } from "../../model/service";
import { useQuery } from "../../query";
import { fetchChart, maxPoints, minStepMillis } from "../metric-chart";

interface Panel {
  title: string;
  unit: string;
  series: ChartSeries[];
}

const requestPanels = [
  { title: "Request rate", unit: "/s", query: "requests" },
  { title: "Error rate", unit: "1", query: "errors" },
  { title: "Latency (p90)", unit: "s", query: "latency" },
] as const;

const logPanels = [
  { title: "Log rate", unit: "/s", query: "logs" },
  { title: "Error log rate", unit: "/s", query: "errorLogs" },
] as const;

/** Loads the charts of the first signal with data: requests, logs or metrics. An empty chart still selects periods. */
async function fetchPanels(scope: Scope, facts: Fact[], bounds: Bounds, signal: AbortSignal): Promise<Panel[]> {
  for (const group of [requestPanels, logPanels]) {
    const panels = await Promise.all(
      group.map(async ({ title, unit, query }) => {
        // A range excludes its start, and a rate needs the sample there.
        const promql = (step: number) => chartQueries(scope, step + minStepMillis)[query];
        const { series } = await fetchChart(promql, bounds, maxPoints, false, signal);
        return { title, unit, series };
      }),
    );

    if (panels.some((p) => p.series.length > 0)) return panels;
  }

  const metric = await fetchMetricPanel(facts, bounds, signal);
  return [metric ?? { title: "No requests or logs to chart", unit: "", series: [] }];
}

/** Loads the metric of the first fact that has one. */
async function fetchMetricPanel(facts: Fact[], bounds: Bounds, signal: AbortSignal): Promise<Panel | undefined> {
  const source = facts.find((f) => f.source?.metric)?.source;
  if (!source) return undefined;

  const matchers = source.serviceId && resourceMatchers(source.serviceId);
  const names = await prometheusList("label/__name__/values", absolute(bounds), matchers);
  const name = names.find((n) => n.startsWith(prometheusName(source.metric)));
  if (!name) return undefined;

  const query = defaultQuery(name, "", matchers);
  const promql = (step: number) => expandIntervals(query, step, bounds.to - bounds.from);
  const { series } = await fetchChart(promql, bounds, maxPoints, false, signal);
  return { title: `${serviceLabel(source.serviceId)} ${source.metric}`, unit: unitOf(query), series };
}

function toLines(title: string, series: ChartSeries[]): Line[] {
  const labels = series.length > 1 ? distinctLabels(series.map((s) => s.labels)).map(formatLabels) : [];

  const colors = lineColors(series, namesFailures(title));

  return series.map((s, i) => ({
    ...toLine(s.points),
    label: labels[i],
    color: colors[i],
  }));
}

/** The charts around a period. difference is undefined if the comparison failed. */
export function PeriodCharts({ scope, period, difference }: { scope: Scope; period: Bounds; difference?: Difference }) {
  const baseline = difference?.baseline.map(periodBounds) ?? [];
  const describe = (bounds: Bounds) => rangeLabel(absolute(bounds));

  const result = useQuery(`period charts ${JSON.stringify([scope, period, baseline])}`, async (signal) => {
    const bounds = chartBounds(period, baseline, Date.now());
    return { bounds, panels: await fetchPanels(scope, difference?.facts ?? [], bounds, signal) };
  });

  return (
    <>
      <QueryView query={result} rows={4}>
        {({ bounds, panels }) => (
          <div class="diff-charts">
            {panels.map(({ title, unit, series }) => (
              <figure key={title}>
                <figcaption>{title}</figcaption>
                <Chart
                  label={title}
                  lines={toLines(title, series)}
                  format={(value) => formatValue("_ratio", value, unit)}
                  bounds={bounds}
                  periods={[period]}
                  baseline={baseline}
                  scope={scope}
                  related={{}}
                />
              </figure>
            ))}
          </div>
        )}
      </QueryView>
      <ul class="legend diff-legend">
        {baseline.length > 0 && <li class="is-baseline">Baseline: {baseline.map(describe).join(", ")}</li>}
        <li>Period: {describe(period)}</li>
      </ul>
    </>
  );
}
