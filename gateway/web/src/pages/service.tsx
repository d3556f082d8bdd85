import { assembly, diagnosis, isNotFound } from "../api";
import { Chart } from "../components/chart";
import { UnknownService, useResolvedFilter } from "../components/entity-picker";
import { Page, RelativeTime, Section, Stat } from "../components/page";
import { IncrementalList } from "../components/paged";
import type { ChartProps } from "../components/plot";
import { ServiceName } from "../components/service";
import { Empty, QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import { TimeRangePicker } from "../components/time-range";
import {
  type Edge,
  type GetServiceResponse,
  NodeKind,
  type Operation,
  type Red,
  type ServiceInstance,
  type ServiceVersion,
} from "../gen/triflow/assembly/v1/assembly_pb";
import { type Change, HealthState, type Incident } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import { toMarkers } from "../model/changes";
import { formatPosterior } from "../model/incident";
import { healthLabels, nodeLabels, pluralize } from "../model/labels";
import { formatPercent, formatRate, formatShort } from "../model/number";
import { dependencyCondition, serviceSelector } from "../model/promql";
import { allTime, last, refreshMillis, searchTimes, statisticsTimes, type TimeRange } from "../model/range";
import { condition } from "../model/search";
import { formatValue, lineColors, namesFailures, seriesTitle, toLine } from "../model/series";
import { parseServiceId, serviceHref, serviceLabel } from "../model/service";
import { durationMillis, formatDuration, millis } from "../model/time";
import { type QueryResult, useQuery } from "../query";
import { type PageRange, useTelemetryRange } from "../range";
import { href, navigate } from "../router";
import { type ChangeList, useChanges } from "./change-sources";
import { ChangeTable } from "./changes";
import { Charges } from "./charges";
import { ServiceGaps } from "./gaps";
import { IncidentList } from "./incidents/list";
import { Infrastructure } from "./infrastructure";
import { useMetricChart } from "./metric-chart";
import { Statements } from "./statements";

/** The requests, incidents, changes, instances and dependencies of a service, given by ID or unique name. */
export function ServicePage({ name }: { name: string }) {
  const range = useTelemetryRange(last("15m"));

  const result = useQuery(
    `service ${name} ${range.key}`,
    (signal) => assembly.getService({ service: name, ...statisticsTimes(range, Date.now()) }, { signal }),
    { intervalMillis: refreshMillis(range, 5000) },
  );

  const resolved = useResolvedFilter(name).value;
  const id = result.data?.service?.id ?? resolved;

  return (
    <Page
      title={serviceLabel(id)}
      breadcrumb={{ href: "/", label: "Services" }}
      actions={<TimeRangePicker range={range} />}
    >
      <State id={id} />
      {result.error && isNotFound(result.error) ? (
        <>
          <UnknownService name={name} onSelect={(other) => navigate(serviceHref(other))} />
          <WithoutSpans id={id} range={range} />
        </>
      ) : (
        <QueryView query={result}>
          {(data) =>
            data.service?.red ? (
              <Content id={id} data={data} range={range} />
            ) : (
              <WithoutSpans id={id} data={data} range={range} />
            )
          }
        </QueryView>
      )}
    </Page>
  );
}

function State({ id }: { id: string }) {
  const states = useQuery("service states", (signal) => diagnosis.listServiceStates({}, { signal }), {
    refreshOn: ChangeKind.INCIDENT,
    intervalMillis: 10_000,
  });

  const state = states.data?.states.find((s) => s.serviceId === id);
  const [tone, label] = healthLabels[state?.state ?? HealthState.UNSPECIFIED];
  const probabilities = state?.posterior && formatPosterior(state.posterior);

  return (
    <p class="state-line">
      <span class="muted">Current state:</span>
      <Status tone={tone} soft>
        {label}
      </Status>
      {probabilities && <span class="muted">Probability: {probabilities}</span>}
      {state?.reason && <span>{state.reason}</span>}
      {state?.incidentId && <a href={`/incidents/${state.incidentId}`}>View incident</a>}
      <a href={href("/diagnose", { service: id })}>Diagnose</a>
    </p>
  );
}

/** The page of a service that sends only metrics or logs. Without data, it sent nothing in the range. */
function WithoutSpans({ id, data, range }: { id: string; data?: GetServiceResponse; range: PageRange }) {
  const changes = useChanges(id, range);
  const incidents = useIncidents(id, range.selected ? range : allTime);

  return (
    <>
      <Section
        title="Requests"
        actions={
          <>
            <a href={href("/logs", { q: condition("service", id) })}>Logs</a>
            <a href={href("/explore", { service: id })}>Metrics</a>
          </>
        }
      >
        <p>
          Request statistics need traces.{" "}
          {data ? "This service sent only metrics or logs" : "No service with this name sent telemetry"} in this time
          range.
        </p>
      </Section>
      <Incidents id={id} query={incidents} range={range} />
      <Changes id={id} query={changes} />
      {data && <ServiceGaps id={id} range={range} />}
      {data && <Instances instances={data.instances} />}
      <Infrastructure service={id} range={range} />
    </>
  );
}

function Changes({ id, query, note }: { id: string; query: QueryResult<ChangeList>; note?: string }) {
  return (
    <Section
      title="Changes"
      flush
      note={note}
      actions={<a href={href("/changes", { service: id, ...last("7d") })}>Last 7 days</a>}
    >
      <QueryView query={query} rows={2}>
        {(list) => <ChangeTable list={list} step={5} />}
      </QueryView>
    </Section>
  );
}

function Content({ id, data, range }: { id: string; data: GetServiceResponse; range: PageRange }) {
  const changes = useChanges(id, range);
  const incidents = useIncidents(id, range.selected ? range : allTime);
  const own = spanCondition(data);
  const red = data.service?.red;

  return (
    <>
      <dl class="stats">
        <Stat
          label="Kind"
          note={
            <>
              last span <RelativeTime ms={Math.min(millis(data.service?.lastSeenTime), Date.now())} />
            </>
          }
        >
          {nodeLabels[data.service?.kind ?? 0]}
        </Stat>
        <Stat label="Rate" note="mean">
          {formatRate(red?.rate ?? Number.NaN)}
        </Stat>
        <Stat label="Errors">{formatPercent(red?.errorRatio ?? Number.NaN)}</Stat>
        <Stat label="p50">{formatDuration(durationMillis(red?.p50))}</Stat>
        <Stat label="p90">{formatDuration(durationMillis(red?.p90))}</Stat>
        <Stat label="p99">{formatDuration(durationMillis(red?.p99))}</Stat>
        <Stat label="Concurrency" note={`peak ${formatShort(red?.peakConcurrency ?? Number.NaN)}`}>
          {formatShort(red?.meanConcurrency ?? Number.NaN)}
        </Stat>
        <Stat label="Utilization">{formatPercent(red?.utilisation ?? Number.NaN)}</Stat>
      </dl>
      <Charts id={id} data={data} range={range} changes={changes.data?.changes} incidents={incidents.data} />
      <Incidents id={id} query={incidents} range={range} />
      {data.service?.kind === NodeKind.SERVICE && <ServiceGaps id={id} range={range} />}
      <Changes id={id} query={changes} note="Marked on the charts by dashed lines" />
      {data.service?.kind === NodeKind.DATABASE && <Statements id={id} callers={ownCondition(data)} range={range} />}
      <Section
        title="Operations"
        flush
        note={
          data.operations.some((o) => o.waitsByDesign) &&
          "Long-lived operations, such as streams and long polls, are excluded from service latency"
        }
        actions={
          <>
            <a href={href("/traces", { q: own })}>Traces</a>
            <a href={href("/logs", { q: ownCondition(data) })}>Logs</a>
          </>
        }
      >
        {data.operations.length === 0 ? (
          <Empty title="No operations in this time range" />
        ) : (
          <Table
            label="Operations"
            rows={data.operations}
            id={(o) => o.name}
            href={(o) => href("/traces", { q: `${own} ${condition("operation", o.name)}` })}
            columns={[
              {
                title: "Operation",
                cell: (o) => (
                  <span class="name">
                    {o.name}
                    {o.waitsByDesign && <span class="tag">long-lived</span>}
                  </span>
                ),
              },
              ...redColumns<Operation>((o) => o.red),
              {
                title: "Concurrency",
                alignRight: true,
                width: "104px",
                cell: (o) => formatShort(o.red?.meanConcurrency ?? Number.NaN),
              },
              {
                title: "Utilization",
                alignRight: true,
                width: "92px",
                cell: (o) => formatPercent(o.red?.utilisation ?? Number.NaN),
              },
            ]}
          />
        )}
      </Section>
      <Charges id={id} range={range} />
      <Versions versions={data.versions} own={own} />
      {data.service?.kind === NodeKind.SERVICE && <Instances instances={data.instances} />}
      <Edges title="Callers" edges={data.callers} peer={(e) => e.clientId} emptyTitle="No callers in this time range" />
      <Edges
        title="Dependencies"
        edges={data.callees}
        peer={(e) => e.serverId}
        emptyTitle="No dependencies in this time range"
      />
      {data.service?.kind === NodeKind.SERVICE && <Infrastructure service={id} range={range} />}
    </>
  );
}

/** Returns the latest incidents that affected a service. */
function useIncidents(service: string, range: TimeRange): QueryResult<Incident[]> {
  return useQuery(
    `service incidents ${service} ${range.from} ${range.to}`,
    async (signal) => {
      const request = { service, ...searchTimes(range, Date.now()), pageSize: 200 };
      return (await diagnosis.listIncidents(request, { signal })).incidents;
    },
    { refreshOn: ChangeKind.INCIDENT },
  );
}

/** Returns the condition that selects the spans or records of a node. Those of a dependency belong to its callers. */
function ownCondition({ service, callers }: GetServiceResponse): string {
  if (service?.kind === NodeKind.SERVICE || callers.length === 0) return condition("service", service?.id ?? "");
  const names = new Set(callers.map((e) => condition("service", parseServiceId(e.clientId).name)));
  return names.size === 1 ? [...names].join() : `(${[...names].join(" OR ")})`;
}

/** Returns the search condition for the spans of a service, or for the calls to a dependency. */
export function spanCondition(data: GetServiceResponse): string {
  const { name = "", kind = NodeKind.SERVICE } = data.service ?? {};
  return kind === NodeKind.SERVICE ? ownCondition(data) : `${ownCondition(data)} ${dependencyCondition(name, kind)}`;
}

function Charts({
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

function Incidents({ id, query, range }: { id: string; query: QueryResult<Incident[]>; range: PageRange }) {
  return (
    <Section
      title="Incidents"
      flush
      note="Newest first"
      actions={<a href={href("/incidents", { service: id })}>All</a>}
    >
      <QueryView query={query} rows={2}>
        {(incidents) =>
          incidents.length === 0 ? (
            <Empty title={range.selected ? "No incidents in this time range" : "No incidents"} />
          ) : (
            <IncrementalList rows={incidents} step={5}>
              {(rows) => <IncidentList label="Incidents" incidents={rows} />}
            </IncrementalList>
          )
        }
      </QueryView>
    </Section>
  );
}

const lastRequestColumn = {
  title: "Last request",
  alignRight: true,
  width: "116px",
  hideSmall: true,
  cell: (row: ServiceInstance | ServiceVersion) => <RelativeTime ms={millis(row.lastSeenTime)} />,
};

const nameOrUnknown = (name: string) => <span class={name ? "name" : "muted"}>{name || "unknown"}</span>;

function Versions({ versions, own }: { versions: ServiceVersion[]; own: string }) {
  if (!versions.some((v) => v.version)) return null;

  return (
    <Section title="Versions" flush>
      <Table
        label="Versions"
        rows={versions}
        id={(v) => v.version}
        href={(v) => href("/traces", { q: v.version ? `${own} ${condition("service.version", v.version)}` : own })}
        columns={[
          { title: "Version", cell: (v) => nameOrUnknown(v.version) },
          ...redColumns<ServiceVersion>((v) => v.red),
          lastRequestColumn,
        ]}
      />
    </Section>
  );
}

function Instances({ instances }: { instances: ServiceInstance[] }) {
  if (!instances.some((i) => i.id)) {
    return (
      <Section title="Instances" flush>
        <Empty title="No instances in this time range">
          The resource attribute <code>service.instance.id</code> identifies an instance.
        </Empty>
      </Section>
    );
  }

  return (
    <Section title="Instances" flush>
      <Table
        label="Instances"
        rows={instances}
        id={(i) => `${i.id} ${i.version}`}
        columns={[
          { title: "Instance", cell: (i) => nameOrUnknown(i.id) },
          { title: "Version", hideSmall: true, cell: (i) => nameOrUnknown(i.version) },
          ...(instances.some((i) => i.red)
            ? [...redColumns<ServiceInstance>((i) => i.red), lastRequestColumn]
            : [{ ...lastRequestColumn, title: "Last seen" }]),
        ]}
      />
    </Section>
  );
}

function Edges({
  title,
  edges,
  peer,
  emptyTitle,
}: {
  title: string;
  edges: Edge[];
  peer: (e: Edge) => string;
  emptyTitle: string;
}) {
  return (
    <Section title={title} flush>
      {edges.length === 0 ? (
        <Empty title={emptyTitle} />
      ) : (
        <Table
          label={title}
          rows={edges}
          id={peer}
          href={(e) => href(serviceHref(peer(e)))}
          columns={[
            {
              title: "Service",
              cell: (e) => (
                <span class="name">
                  <ServiceName id={peer(e)} />
                  {e.asynchronous && <span class="tag">async</span>}
                  {e.connectionErrors > 0n && (
                    <span class="tag">{pluralize(Number(e.connectionErrors), "connection error")}</span>
                  )}
                </span>
              ),
            },
            ...redColumns<Edge>((e) => e.red),
            {
              title: "Network and queueing p90",
              alignRight: true,
              width: "210px",
              hideSmall: true,
              cell: (e) => formatDuration(durationMillis(e.transit?.p90)),
            },
            {
              title: "Connection wait p90",
              alignRight: true,
              width: "170px",
              hideSmall: true,
              cell: (e) => formatDuration(durationMillis(e.connectionWait?.p90)),
            },
          ]}
        />
      )}
    </Section>
  );
}

function redColumns<T>(red: (row: T) => Red | undefined) {
  return [
    { title: "Rate", alignRight: true, width: "112px", cell: (r: T) => formatRate(red(r)?.rate ?? Number.NaN) },
    {
      title: "Errors",
      alignRight: true,
      width: "76px",
      cell: (r: T) => formatPercent(red(r)?.errorRatio ?? Number.NaN),
    },
    { title: "p50", alignRight: true, width: "80px", cell: (r: T) => formatDuration(durationMillis(red(r)?.p50)) },
    { title: "p90", alignRight: true, width: "80px", cell: (r: T) => formatDuration(durationMillis(red(r)?.p90)) },
    { title: "p99", alignRight: true, width: "80px", cell: (r: T) => formatDuration(durationMillis(red(r)?.p99)) },
  ];
}
