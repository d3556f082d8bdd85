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
import { changeMarker, fixMarkers, rankChanges, signalCharts } from "../../model/incident";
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
        <SignalRows incident={incident} services={shown} color={color} range={range} axis={axis} />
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

const errorRate = { title: "Error rate", name: "error ratio", unit: "1", query: derived("error_ratio", "max") };
const latency = { title: "Latency (p90)", name: "", unit: "s", query: derived("latency_p90_seconds", "max") };
const requestRate = { title: "Request rate", name: "", unit: "/s", query: derived("request_rate", "sum") };

const errorLogs: RequestSignal = {
  title: "Error logs",
  name: "",
  unit: "/s",
  query: (id) => `sum(rate(triflow_log_records_total{service_id=${JSON.stringify(id)}, severity="error"}[30s]))`,
};

interface SignalRowsProps {
  incident: Incident;
  services: string[];
  color: (id: string) => string;
  range: PageRange;
  axis: Axis;
}

/** The rows that have data. */
function SignalRows({ incident, services, color, range, axis }: SignalRowsProps) {
  const rows = [
    useSignal(errorRate, services, range),
    useSignal(latency, services, range),
    useSignal(requestRate, services, range),
    useSignal(errorLogs, services, range),
  ].filter(({ chart }) => chart.loading || chart.error || chart.data?.series.length);

  return (
    <>
      {rows.map(({ signal, chart }, i) => (
        <Row key={signal.title} title={signal.title}>
          <QueryView query={chart} rows={2}>
            {({ series }) => (
              <Chart
                {...(i === 0 ? axis : withoutLabels(axis))}
                label={signal.title}
                lines={series.map((s) => {
                  const id = services[Number(s.labels.line)] ?? "";
                  return { ...toLine(s.points), label: serviceLabel(id), color: `--${color(id)}` };
                })}
                format={(value) => formatValue(signal.name, value, signal.unit)}
                related={{}}
              />
            )}
          </QueryView>
        </Row>
      ))}
      <OtherMetrics incident={incident} services={services} axis={rows.length === 0 ? axis : withoutLabels(axis)} />
    </>
  );
}

/** Loads one series per service, with the index of the service in the label "line". */
function useSignal(signal: RequestSignal, services: string[], range: PageRange) {
  const query = services.map((id, i) => `label_replace(${signal.query(id)}, "line", "${i}", "", "")`).join(" or ");
  return { signal, chart: useMetricChart(query, range) };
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

/** The impact, the evidence for all ranked causes, and the metrics in which the detector found an anomaly. */
function OtherMetrics({ incident, services, axis }: { incident: Incident; services: string[]; axis: Axis }) {
  const [limit, setLimit] = useState(metricsPerPage);

  const evidence = incident.causes.flatMap((c) => c.evidence).filter((e) => e.chart && services.includes(e.serviceId));
  const charts = signalCharts(incident, services);

  const unusual = incident.anomalies.filter((a) => {
    const isMetric = a.series && hasMeasurement(a) && !derivedName.test(a.series.name);
    const isEvidence = evidence.some((e) => e.series?.id === a.id);
    return isMetric && !isEvidence && services.includes(a.serviceId);
  });

  return (
    <>
      {charts.map((chart, i) => (
        <Row key={chart.title} title={chart.title}>
          <Chart
            {...(i === 0 ? axis : withoutLabels(axis))}
            label={chart.title}
            lines={[{ ...toLine(chart.points), color: "--text-muted" }]}
            format={chartFormat(chart)}
            related={{}}
          />
        </Row>
      ))}
      {unusual.slice(0, limit).map((a) => (
        <UnusualMetric key={a.id} detected={a} labels={distinguishingLabels(a, unusual)} axis={withoutLabels(axis)} />
      ))}
      {unusual.length > limit && (
        <button type="button" class="button is-small" onClick={() => setLimit(limit + metricsPerPage)}>
          More unusual metrics ({unusual.length - limit})
        </button>
      )}
    </>
  );
}

/** Returns the labels in which a series differs from the others of its metric and service. */
function distinguishingLabels(detected: Anomaly, all: Anomaly[]): string {
  const { name, labels } = detected.series!;
  const others = all.filter((a) => a.serviceId === detected.serviceId && a.series!.name === name);

  const differing = Object.entries(labels).filter(([key, value]) =>
    others.some((a) => a.series!.labels[key] !== value),
  );

  return differing
    .filter(([key]) => key !== "resource_id")
    .map(([key, value]) => `${key}=${value}`)
    .join(", ");
}

function UnusualMetric({ detected, labels, axis }: { detected: Anomaly; labels: string; axis: Axis }) {
  const { id, series, unit, entities } = detected;
  const title = `${seriesSubject(series!, entities)}: ${seriesTitle(series!.name)}`;

  const result = useQuery(`points of ${id}`, (signal) => anomaly.getAnomaly({ id }, { signal }), {
    intervalMillis: detected.endTime ? undefined : 10_000,
  });

  return (
    <Row
      title={
        <a href={anomalyHref(detected)} title={title}>
          {`${parseServiceId(detected.serviceId).name}: ${series!.name} ${labels}`.trimEnd()}
        </a>
      }
    >
      <QueryView query={result} rows={2}>
        {({ points }) => (
          <Chart
            {...axis}
            label={title}
            lines={[{ ...toLine(points), color: "--text-muted" }]}
            format={(value) => formatValue(series!.name, value, unit)}
            related={{}}
          />
        )}
      </QueryView>
    </Row>
  );
}
