import { Chart } from "../../components/chart";
import { Section } from "../../components/page";
import type { ChartProps } from "../../components/plot";
import { Empty, QueryView } from "../../components/states";
import { type GetServiceResponse, NodeKind } from "../../gen/triflow/assembly/v1/assembly_pb";
import type { Change, Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { toMarkers } from "../../model/changes";
import { serviceSelector } from "../../model/promql";
import { formatValue, lineColors, namesFailures, seriesTitle, toLine } from "../../model/series";
import { serviceLabel } from "../../model/service";
import { durationMillis, formatDuration, millis } from "../../model/time";
import type { PageRange } from "../../range";
import { useMetricChart } from "../metric-chart";
import { ownCondition, spanCondition } from "./conditions";

/** The rate, error ratio and latency over time, with incidents and changes. */
export function Charts({
  id,
  data,
  range,
  changes,
  incidents,
}: {
  id: string;
  data: GetServiceResponse;
  range: PageRange;
  changes: Change[] | undefined;
  incidents: Incident[] | undefined;
}) {
  const periods = incidents?.map((i) => ({
    from: millis(i.startTime),
    to: i.endTime ? millis(i.endTime) : Date.now(),
  }));

  const [own, logs] = [spanCondition(data), ownCondition(data)];
  const p90 = durationMillis(data.service?.red?.p90);
  // A dependency is measured by its callers, so it has one series for each.
  const source = data.service?.kind === NodeKind.SERVICE ? "service" : "edge";

  const charts = [
    { name: `${source}.request.rate`, unit: "/s", traces: own, logs },
    { name: `${source}.error.ratio`, unit: "1", traces: `${own} status=error`, logs: `${logs} severity>=error` },
    {
      name: `${source}.latency.p90`,
      unit: "s",
      traces: p90 > 0 ? `${own} span.duration>=${+p90.toPrecision(2)}ms` : own,
      logs,
    },
  ];

  return (
    <div class="charts">
      {charts.map((chart) => (
        <ServiceChart
          key={chart.name}
          {...chart}
          id={id}
          range={range}
          rate={data.service?.red?.rate ?? 0}
          periods={periods}
          markers={toMarkers(changes)}
        />
      ))}
    </div>
  );
}

/** With fewer requests in a step, ratios and percentiles are mostly noise. The number is a guess. */
const requestsPerStep = 30;

function ServiceChart({
  id,
  name,
  unit,
  traces,
  logs,
  range,
  rate,
  periods,
  markers,
}: Record<"id" | "name" | "unit" | "traces" | "logs", string> & { range: PageRange; rate: number } & Pick<
    ChartProps,
    "periods" | "markers"
  >) {
  const selector = serviceSelector(
    `triflow_${name.replaceAll(".", "_")}${unit === "s" ? "_seconds" : ""}`,
    name.startsWith("edge.") ? "server" : "service",
    id,
  );

  const metrics = `avg_over_time(${selector}[$__interval])`;
  const chart = useMetricChart(metrics, range, { preferredStep: rate > 0 ? (1000 * requestsPerStep) / rate : 0 });

  return (
    <Section title={seriesTitle(name)} note={chart.data && `${formatDuration(chart.data.step)} average`}>
      <QueryView query={chart} rows={3}>
        {({ series, bounds }) =>
          series.length === 0 ? (
            <Empty title="No data" />
          ) : (
            <Chart
              label={`${seriesTitle(name)} of ${serviceLabel(id)}`}
              lines={lineColors(series, namesFailures(name)).map((color, i) => ({
                ...toLine(series[i]!.points),
                label: series[i]!.labels.client,
                color,
              }))}
              format={(value) => formatValue(name, value, unit)}
              bounds={bounds}
              periods={periods}
              markers={markers}
              scope={{ service: id }}
              related={{ traces, logs, metrics }}
            />
          )
        }
      </QueryView>
    </Section>
  );
}
