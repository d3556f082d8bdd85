import { anomaly, assembly, diagnosis } from "../api";
import { Chart } from "../components/chart";
import { Page, RelativeTime, Section, Stat } from "../components/page";
import { ServiceName } from "../components/service";
import { Empty, QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import type {
  Edge,
  GetServiceResponse,
  Operation,
  Red,
  ServiceInstance,
  ServiceVersion,
} from "../gen/triflow/assembly/v1/assembly_pb";
import { HealthState } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import { formatPosterior } from "../model/incident";
import { healthLabels, nodeLabels, pluralize } from "../model/labels";
import { formatPercent, formatRate, formatShort } from "../model/number";
import { trendBounds } from "../model/range";
import { seriesTitle, toSamples } from "../model/series";
import { seriesServiceId, serviceLabel } from "../model/service";
import { durationMillis, formatDuration, millis } from "../model/time";
import { useQuery } from "../query";
import { href } from "../router";
import { RangePicker, useRange, useServiceHref } from "./filters";

const charted = ["service.request.rate", "service.error.ratio", "service.latency.p90"];

/** RED metrics, operations, instances and edges of a service, given by ID or unique name. */
export function ServicePage({ name }: { name: string }) {
  const range = useRange();
  const result = useQuery(
    `service ${name} ${range.key}`,
    (signal) => assembly.getService({ service: name, ...range.request }, { signal }),
    { intervalMillis: 5000 },
  );
  const id = result.data?.service?.id ?? name;
  return (
    <Page title={serviceLabel(id)} breadcrumb={{ href: "/", label: "Services" }} actions={<RangePicker />}>
      <State id={id} />
      <QueryView query={result}>{(data) => <Content id={id} data={data} />}</QueryView>
    </Page>
  );
}

function State({ id }: { id: string }) {
  const { from, to } = useRange().params;
  const states = useQuery("service states", (signal) => diagnosis.listServiceStates({}, { signal }), {
    refreshOn: ChangeKind.INCIDENT,
    intervalMillis: 10_000,
  });
  const state = states.data?.states.find((s) => s.serviceId === id);
  const [tone, label] = healthLabels[state?.state ?? HealthState.UNSPECIFIED];
  return (
    <p class="state-line">
      <Status tone={tone} soft>
        {label}
      </Status>
      {state?.posterior && <span class="muted">Probability: {formatPosterior(state.posterior)}</span>}
      {state?.reason && <span>{state.reason}</span>}
      {state?.incidentId && <a href={`/incidents/${state.incidentId}`}>View incident</a>}
      <a href={href("/diagnose", { service: id, from, to })}>Diagnose</a>
    </p>
  );
}

function Content({ id, data }: { id: string; data: GetServiceResponse }) {
  const red = data.service?.red;
  return (
    <>
      <dl class="stats">
        <Stat label="Kind">{nodeLabels[data.service?.kind ?? 0]}</Stat>
        <Stat label="Rate">{formatRate(red?.rate ?? Number.NaN)}</Stat>
        <Stat label="Errors">{formatPercent(red?.errorRatio ?? Number.NaN)}</Stat>
        <Stat label="p50">{formatDuration(durationMillis(red?.p50))}</Stat>
        <Stat label="p90">{formatDuration(durationMillis(red?.p90))}</Stat>
        <Stat label="p99">{formatDuration(durationMillis(red?.p99))}</Stat>
        <Stat label="Concurrency" note={`peak ${formatShort(red?.peakConcurrency ?? Number.NaN)}`}>
          {formatShort(red?.meanConcurrency ?? Number.NaN)}
        </Stat>
        <Stat label="Utilization">{formatPercent(red?.utilisation ?? Number.NaN)}</Stat>
        <Stat label="Last span">
          <RelativeTime ms={millis(data.service?.lastSeenTime)} />
        </Stat>
      </dl>
      <Charts id={id} />
      <Section
        title="Operations"
        flush
        note={
          data.operations.some((o) => o.waitsByDesign) &&
          "Long-lived operations, such as streams and long polls, are excluded from service latency"
        }
        actions={
          <>
            <a href={href("/traces", { service: id })}>Traces</a>
            <a href={href("/logs", { view: "records", service: id })}>Logs</a>
            <a href={href("/entities", { service: id })}>Entities</a>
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
            href={(o) => href("/traces", { service: id, operation: o.name })}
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
      <Versions versions={data.versions} />
      <Instances instances={data.instances} />
      <Edges title="Callers" edges={data.callers} peer={(e) => e.clientId} emptyTitle="No callers in this time range" />
      <Edges
        title="Dependencies"
        edges={data.callees}
        peer={(e) => e.serverId}
        emptyTitle="No dependencies in this time range"
      />
    </>
  );
}

function Charts({ id }: { id: string }) {
  const range = useRange();
  const series = useQuery(
    `service series ${id} ${range.to}`,
    (signal) => anomaly.querySeries({ service: id, ...trendBounds(range, Date.now()) }, { signal }),
    { intervalMillis: 10_000 },
  );
  return (
    <QueryView query={series} rows={3}>
      {(data) => (
        <div class="charts">
          {charted.map((n) => {
            const found = data.series.find((s) => s.series?.name === n && seriesServiceId(s.series) === id);
            return (
              <Section key={n} title={seriesTitle(n)}>
                {found ? (
                  <Chart
                    name={n}
                    unit={found.unit}
                    samples={toSamples(found)}
                    label={`${seriesTitle(n)} of ${serviceLabel(id)} over the last 20 minutes of the range`}
                  />
                ) : (
                  <Empty title="No data" />
                )}
              </Section>
            );
          })}
        </div>
      )}
    </QueryView>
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

function Versions({ versions }: { versions: ServiceVersion[] }) {
  if (!versions.some((v) => v.version)) return null;
  return (
    <Section title="Versions" flush>
      <Table
        label="Versions"
        rows={versions}
        id={(v) => v.version}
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
  if (!instances.some((i) => i.id)) return null;
  return (
    <Section title="Instances" flush>
      <Table
        label="Instances"
        rows={instances}
        id={(i) => `${i.id} ${i.version}`}
        columns={[
          { title: "Instance", cell: (i) => nameOrUnknown(i.id) },
          { title: "Version", hideSmall: true, cell: (i) => nameOrUnknown(i.version) },
          ...redColumns<ServiceInstance>((i) => i.red),
          lastRequestColumn,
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
  const serviceHref = useServiceHref();
  return (
    <Section title={title} flush>
      {edges.length === 0 ? (
        <Empty title={emptyTitle} />
      ) : (
        <Table
          label={title}
          rows={edges}
          id={peer}
          href={(e) => serviceHref(peer(e))}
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
