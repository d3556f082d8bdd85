import { getJson } from "../api";
import { prometheusList, promqlCompleter } from "../completion";
import { Chart } from "../components/chart";
import { UnknownService, useResolvedFilter } from "../components/entity-picker";
import { Page, Section } from "../components/page";
import { IncrementalList } from "../components/paged";
import { QueryBar, syntaxError } from "../components/query-bar";
import { Empty, QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import { TimeRangePicker } from "../components/time-range";
import type { ChartSeries } from "../gen/triflow/anomaly/v1/anomaly_pb";
import { toMarkers } from "../model/changes";
import { labelScope } from "../model/difference";
import { pluralize } from "../model/labels";
import {
  defaultQuery,
  distinctLabels,
  formatLabels,
  matchedLabels,
  prometheusName,
  relatedSearches,
  resourceMatchers,
  serviceOf,
  unitOf,
} from "../model/promql";
import { last, rangeLabel } from "../model/range";
import { formatValue, lineColors, namesFailures, toLine } from "../model/series";
import { serviceLabel } from "../model/service";
import { formatDuration, millis } from "../model/time";
import { useQuery } from "../query";
import { type PageRange, useTelemetryRange } from "../range";
import { href, setQuery, useRoute, withQuery } from "../router";
import { useChanges } from "./change-sources";
import { type MetricChart, useMetricChart } from "./metric-chart";
import { MetricMeanings } from "./metric-meanings";

const examples = [
  ["Request rate by service", "triflow_service_request_rate"],
  ["Error rate by service", "triflow_service_error_ratio"],
  ["p90 latency by service", "triflow_service_latency_p90_seconds"],
  [
    "Error logs by service",
    'sum by (service_id) (rate(triflow_log_records_total{severity="error"}[$__rate_interval]))',
  ],
] as const;

/** Charts a PromQL query with the expected range of each series. */
export function MetricsPage() {
  const { query } = useRoute();
  const range = useTelemetryRange(last("1h"));
  const expr = query.get("expr") ?? "";
  const detect = query.get("bands") !== "off";
  const chart = useMetricChart(expr, range, { detect });
  const error = syntaxError(chart.error);

  return (
    <Page title="Metrics" actions={<TimeRangePicker range={range} />}>
      <QueryBar
        label="PromQL query"
        value={expr}
        placeholder="topk(5, triflow_service_latency_p90_seconds)"
        complete={promqlCompleter(range)}
        error={error}
        onSubmit={(text) => (text === expr ? chart.reload() : setQuery({ expr: text, series: undefined }))}
      >
        <label class="check">
          <input
            type="checkbox"
            checked={detect}
            onChange={(e) => setQuery({ bands: e.currentTarget.checked ? undefined : "off" })}
          />
          Anomaly bands
        </label>
      </QueryBar>
      {!expr && <MetricList range={range} />}
      {expr && !error && (
        <QueryView query={chart}>{(data) => <Result key={expr} expr={expr} data={data} range={range} />}</QueryView>
      )}
    </Page>
  );
}

/** More bands would hide the lines. */
const maxBands = 3;

function Result({ expr, data, range }: { expr: string; data: MetricChart; range: PageRange }) {
  const selected = useRoute().query.get("series");
  const matched = matchedLabels(expr);
  const names = distinctLabels(data.series.map((s) => s.labels));
  const colors = lineColors(data.series, namesFailures(expr));

  const rows = data.series.map((series, i) => ({
    series,
    id: formatLabels(series.labels),
    name: formatLabels(names[i]!),
    color: colors[i]!,
    labels: { ...matched, ...series.labels },
  }));

  const shown = rows.some((r) => r.id === selected) ? rows.filter((r) => r.id === selected) : rows;
  const common = shown.length === 1 ? shown[0]!.labels : matched;
  const changes = useChanges(serviceOf(common) || undefined, range);
  const withBands = shown.length <= maxBands;
  const unit = unitOf(expr);
  const format = (value: number) => formatValue(unit === "1" ? "_ratio" : "", value, unit);

  const bandNote = withBands
    ? "bands are the expected range, and anomalies are shaded red"
    : "select a series to see its band";

  return (
    <>
      {data.warnings.map((warning) => (
        <p key={warning}>
          <Status tone="warn">Warning</Status> {warning}
        </p>
      ))}
      {data.step > 60_000 && !/\$__(rate_)?interval/.test(expr) && (
        <p>
          <Status tone="warn">Sampled</Status> The query is evaluated every {formatDuration(data.step)}, so shorter
          spikes can be missing. Zoom in, or use <code>max_over_time(…[$__interval])</code> or{" "}
          <code>rate(…[$__rate_interval])</code>.
        </p>
      )}
      {rows.length === 0 ? (
        <Empty title="No data">
          Time range: {rangeLabel(range)}. <a href={withQuery({ expr: undefined })}>List the metrics</a>.
        </Empty>
      ) : (
        <>
          <Section title="Graph" note={`Step: ${formatDuration(data.step)}${data.detect ? `; ${bandNote}` : ""}`}>
            <div class="chart-tall">
              <Chart
                label="the query"
                lines={shown.map(({ series, name, color }) => ({
                  ...toLine(series.points),
                  ...(withBands ? {} : { band: [] }),
                  label: name,
                  color,
                }))}
                format={format}
                bounds={data.bounds}
                periods={shown
                  .flatMap((r) => (withBands ? r.series.anomalies : []))
                  .map((a) => ({ from: millis(a.startTime), to: millis(a.endTime) }))}
                markers={toMarkers(changes.data?.changes)}
                scope={labelScope(common)}
                related={relatedSearches(common, expr)}
              />
            </div>
          </Section>
          <Section title="Series" flush note={`${rows.length} series; select one to show it alone`}>
            <Table
              label="Series"
              rows={rows}
              id={(r) => r.id}
              columns={[
                {
                  title: "Labels",
                  cell: (r) => (
                    <button
                      type="button"
                      data-row
                      class="series-toggle"
                      title={r.id}
                      aria-pressed={r.id === selected}
                      onClick={() => setQuery({ series: r.id === selected ? undefined : r.id })}
                    >
                      <span class="swatch" style={{ background: `var(${r.color})` }} />
                      <code class="name">{r.name}</code>
                    </button>
                  ),
                },
                {
                  title: "Anomalies",
                  width: "130px",
                  hideSmall: true,
                  cell: ({ series: { anomalies } }) =>
                    anomalies.length > 0 && <Status tone="warn">{pluralize(anomalies.length, "period")}</Status>,
                },
                {
                  title: "Last",
                  alignRight: true,
                  width: "100px",
                  cell: (r) => format(values(r.series).at(-1) ?? NaN),
                },
                {
                  title: "Maximum",
                  alignRight: true,
                  width: "100px",
                  hideSmall: true,
                  cell: (r) => format(Math.max(...values(r.series))),
                },
                {
                  title: "Related",
                  width: "120px",
                  cell: (r) => (
                    <span class="links">
                      <a href={href("/traces", { q: relatedSearches(r.labels, expr).traces })}>Traces</a>
                      <a href={href("/logs", { q: relatedSearches(r.labels, expr).logs })}>Logs</a>
                    </span>
                  ),
                },
              ]}
            />
          </Section>
        </>
      )}
    </>
  );
}

const values = (series: ChartSeries) => series.points.map((p) => p.value).filter(Number.isFinite);

interface Metadata {
  data: Record<string, { type: string; help: string }[]>;
}

/** The metrics with data in the time range, each linked to a query. */
function MetricList({ range }: { range: PageRange }) {
  const { query } = useRoute();
  const filter = query.get("filter") ?? "";
  const service = useResolvedFilter(query.get("service") ?? "").value;
  const matchers = service && resourceMatchers(service);

  const metrics = useQuery(`metrics ${matchers} ${range.key}`, async () => {
    const [names, { data }] = await Promise.all([
      prometheusList("label/__name__/values", range, matchers),
      getJson<Metadata>("/prometheus/api/v1/metadata"),
    ]);

    return names.map((name) => {
      const [own] = data[name] ?? [];
      const [family] = data[name.replace(/_(bucket|count|sum|total)$/, "")] ?? [];
      return { name, query: defaultQuery(name, own?.type ?? "", matchers), type: "", help: "", ...family, ...own };
    });
  });

  return (
    <>
      <p class="links">
        {examples.map(([label, expr]) => (
          <a key={label} class="button" href={withQuery({ expr })}>
            {label}
          </a>
        ))}
      </p>
      <UnknownService name={service} />
      <Section
        title={service ? `Metrics of ${serviceLabel(service)}` : "Available metrics"}
        note={service && <a href={withQuery({ service: undefined })}>Show the metrics of all services</a>}
        flush
        actions={
          <label class="field">
            <span class="sr-only">Filter metrics</span>
            <input
              value={filter}
              placeholder="Filter"
              onInput={(e) => setQuery({ filter: e.currentTarget.value }, "replace")}
            />
          </label>
        }
      >
        <QueryView query={metrics}>
          {(all) =>
            all.length === 0 ? (
              <Empty title="No metrics in this time range" />
            ) : (
              <IncrementalList rows={all.filter((m) => m.name.includes(prometheusName(filter.trim())))}>
                {(rows) => (
                  <Table
                    label="Metrics"
                    rows={rows}
                    id={(m) => m.name}
                    href={(m) => withQuery({ expr: m.query })}
                    columns={[
                      { title: "Name", cell: (m) => <code class="name">{m.name}</code> },
                      { title: "Type", width: "110px", cell: (m) => m.type },
                      { title: "Description", hideSmall: true, cell: (m) => <span class="muted">{m.help}</span> },
                    ]}
                  />
                )}
              </IncrementalList>
            )
          }
        </QueryView>
      </Section>
      <MetricMeanings filter={filter.trim()} />
    </>
  );
}
