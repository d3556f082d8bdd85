import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { anomaly } from "../../api";
import { Chart } from "../../components/chart";
import { Section } from "../../components/page";
import type { ChartProps } from "../../components/plot";
import { QueryView } from "../../components/states";
import { TimeRangePicker } from "../../components/time-range";
import type { Anomaly } from "../../gen/triflow/anomaly/v1/anomaly_pb";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { anomalyHref, hasMeasurement } from "../../model/anomaly";
import { changeMarker, fixMarkers, rankChanges } from "../../model/incident";
import { causeId } from "../../model/investigation";
import { serviceSelector } from "../../model/promql";
import { absolute, closedBounds } from "../../model/range";
import { chartFormat, colorCount, formatValue, seriesSubject, seriesTitle, toLine } from "../../model/series";
import { parseServiceId, serviceLabel } from "../../model/service";
import { millis } from "../../model/time";
import { useQuery } from "../../query";
import { type PageRange, useTimeRange } from "../../range";
import { useMetricChart } from "../metric-chart";
import { ChangeLine } from "./changes";
import { incidentRange } from "./links";

/** The time before and after an incident that is shown by default. */
const marginMillis = 5 * 60_000;
/** The number of unusual metrics that are shown at first. */
const metricsPerPage = 6;

/** What all charts of the view share. */
type Axis = Pick<ChartProps, "bounds" | "periods" | "markers">;

/** The signals and changes of all affected services on one time axis. It does not rely on the diagnosis. */
export function Signals({ incident }: { incident: Incident }) {
  const [start, end] = [millis(incident.startTime), incidentRange(incident).to];
  const around = absolute({ from: start - marginMillis, to: end + marginMillis });
  const isRecent = incident.live && (!incident.endTime || end + marginMillis > Date.now());
  const range = useTimeRange(isRecent ? { ...around, to: "now" } : around);

  const services = [...new Set([causeId(incident), ...incident.serviceIds])].filter(Boolean);
  const [selection, setSelection] = useState<string[]>();
  const shown = selection ?? services.slice(0, colorCount);
  const toggle = (id: string) => setSelection(services.filter((s) => shown.includes(s) !== (s === id)));
  const color = (id: string) => `series-${services.indexOf(id) % colorCount}`;

  const changes = rankChanges(incident).sort((a, b) => millis(a.time) - millis(b.time));

  const axis: Axis = {
    bounds: closedBounds(range, Date.now()),
    periods: [{ from: start, to: end }],
    markers: [...changes.map(changeMarker), ...fixMarkers(incident)],
  };

  return (
    <>
      <Section title="Signals" note="Drag on a chart to zoom all of them" actions={<TimeRangePicker range={range} />}>
        <div class="signal-services">
          {services.map((id) => (
            <button key={id} type="button" class="chip" aria-pressed={shown.includes(id)} onClick={() => toggle(id)}>
              <span class={`swatch ${color(id)}`} /> {serviceLabel(id)}
            </button>
          ))}
        </div>
        {requestSignals.map((signal, i) => (
          <ServicesChart
            key={signal.title}
            signal={signal}
            services={shown}
            color={color}
            range={range}
            axis={i === 0 ? axis : withoutLabels(axis)}
          />
        ))}
        <OtherMetrics incident={incident} services={shown} axis={withoutLabels(axis)} />
      </Section>
      <Section title="Changes">
        {changes.length === 0 && <p class="muted">No deploy, edit or reported change is known near the start.</p>}
        <ul class="incident-stack">
          {changes.map((c, i) => (
            <li key={i}>
              <ChangeLine change={c} incident={incident} />
              <p class="muted">{c.assessment}</p>
            </li>
          ))}
        </ul>
      </Section>
    </>
  );
}

/** The labels of the first chart apply to the lines in all charts. */
function withoutLabels(axis: Axis): Axis {
  return { ...axis, markers: axis.markers?.map(({ time }) => ({ time, label: "" })) };
}

interface RequestSignal {
  title: string;
  /** The name and unit for formatValue. */
  name: string;
  unit: string;
  /** Returns PromQL with one series for a service. */
  query: (id: string) => string;
}

/** Returns the query of a derived series. A dependency without spans is measured by its callers. */
function derived(metric: string, aggregate: string): (id: string) => string {
  const over = (source: string, label: string, id: string) =>
    `${aggregate}(avg_over_time(${serviceSelector(`triflow_${source}_${metric}`, label, id)}[$__interval]))`;

  return (id) => `(${over("service", "service", id)} or ${over("edge", "server", id)})`;
}

const requestSignals: RequestSignal[] = [
  { title: "Error rate", name: "error ratio", unit: "1", query: derived("error_ratio", "max") },
  { title: "Latency (p90)", name: "", unit: "s", query: derived("latency_p90_seconds", "max") },
  { title: "Request rate", name: "", unit: "/s", query: derived("request_rate", "sum") },
  {
    title: "Error logs",
    name: "",
    unit: "/s",
    query: (id) => `sum(rate(triflow_log_records_total{service_id=${JSON.stringify(id)}, severity="error"}[30s]))`,
  },
];

function ServicesChart({
  signal,
  services,
  color,
  range,
  axis,
}: {
  signal: RequestSignal;
  services: string[];
  color: (id: string) => string;
  range: PageRange;
  axis: Axis;
}) {
  const query = services.map((id, i) => `label_replace(${signal.query(id)}, "line", "${i}", "", "")`).join(" or ");
  const chart = useMetricChart(query, range);
  if (services.length === 0) return null;

  return (
    <Row title={signal.title}>
      <QueryView query={chart} rows={2}>
        {({ series }) =>
          series.length === 0 ? (
            <p class="muted">No data</p>
          ) : (
            <Chart
              {...axis}
              label={signal.title}
              lines={series.map((s) => {
                const id = services[Number(s.labels.line)] ?? "";
                return { ...toLine(s.points), label: serviceLabel(id), color: `--${color(id)}` };
              })}
              format={(value) => formatValue(signal.name, value, signal.unit)}
              related={{}}
            />
          )
        }
      </QueryView>
    </Row>
  );
}

function Row({ title, children }: { title: ComponentChildren; children: ComponentChildren }) {
  return (
    <div class="signal chart-short">
      <h3>{title}</h3>
      <div>{children}</div>
    </div>
  );
}

/** Matches the names of the series that are derived from spans and logs. */
const derivedName = /^(service|edge|log)\./;

/** The evidence for all ranked causes, and the metrics in which the detector found an anomaly. */
function OtherMetrics({ incident, services, axis }: { incident: Incident; services: string[]; axis: Axis }) {
  const [limit, setLimit] = useState(metricsPerPage);

  const evidence = incident.causes.flatMap((c) => c.evidence).filter((e) => e.chart && services.includes(e.serviceId));
  const charts = [...new Map(evidence.map((e) => [e.chart!.title, e.chart!])).values()];

  const unusual = incident.anomalies.filter((a) => {
    const isMetric = a.series && hasMeasurement(a) && !derivedName.test(a.series.name);
    const isEvidence = evidence.some((e) => e.series?.id === a.id);
    return isMetric && !isEvidence && services.includes(a.serviceId);
  });

  return (
    <>
      {charts.map((chart) => (
        <Row key={chart.title} title={chart.title}>
          <Chart
            {...axis}
            label={chart.title}
            lines={[toLine(chart.points)]}
            format={chartFormat(chart)}
            related={{}}
          />
        </Row>
      ))}
      {unusual.slice(0, limit).map((a) => (
        <UnusualMetric key={a.id} detected={a} axis={axis} />
      ))}
      {unusual.length > limit && (
        <button type="button" class="button is-small" onClick={() => setLimit(limit + metricsPerPage)}>
          More unusual metrics ({unusual.length - limit})
        </button>
      )}
    </>
  );
}

function UnusualMetric({ detected, axis }: { detected: Anomaly; axis: Axis }) {
  const { id, series, unit, entities } = detected;
  const title = `${seriesSubject(series!, entities)}: ${seriesTitle(series!.name)}`;

  const result = useQuery(`points of ${id}`, (signal) => anomaly.getAnomaly({ id }, { signal }), {
    intervalMillis: detected.endTime ? undefined : 10_000,
  });

  return (
    <Row
      title={
        <a
          href={anomalyHref(detected)}
          title={title}
        >{`${parseServiceId(detected.serviceId).name}: ${series!.name}`}</a>
      }
    >
      <QueryView query={result} rows={2}>
        {({ points }) => (
          <Chart
            {...axis}
            label={title}
            lines={[toLine(points)]}
            format={(value) => formatValue(series!.name, value, unit)}
            related={{}}
          />
        )}
      </QueryView>
    </Row>
  );
}
