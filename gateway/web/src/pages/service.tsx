import { anomaly, assembly, diagnosis } from "../api";
import { Chart } from "../components/chart";
import { Page, RelativeTime, Section, Stat } from "../components/page";
import { Empty, QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import type { Edge, GetServiceResponse, Operation, Red } from "../gen/triflow/assembly/v1/assembly_pb";
import { HealthState } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import { healthLabels, nodeLabels } from "../model/labels";
import { formatPercent, formatRate, formatShort } from "../model/number";
import { seriesTitle, toSamples } from "../model/series";
import { duration, durationMillis, formatDuration, millis, timestamp } from "../model/time";
import { useQuery } from "../query";
import { href } from "../router";
import { useWindow, WindowPicker } from "./filters";

const charted = ["service.request.rate", "service.error.ratio", "service.latency.p90"];

/** RED metrics, operations, callers and dependencies of a service. */
export function ServicePage({ name }: { name: string }) {
  const windowMillis = useWindow();
  const result = useQuery(
    `service ${name} ${windowMillis}`,
    (signal) => assembly.getService({ service: name, window: duration(windowMillis) }, { signal }),
    { intervalMillis: 5000 },
  );
  return (
    <Page title={name} breadcrumb={{ href: "/", label: "Services" }} actions={<WindowPicker />}>
      <State name={name} />
      <QueryView query={result}>{(data) => <Content name={name} data={data} />}</QueryView>
    </Page>
  );
}

function State({ name }: { name: string }) {
  const states = useQuery("service states", (signal) => diagnosis.listServiceStates({}, { signal }), {
    refreshOn: ChangeKind.INCIDENT,
    intervalMillis: 10_000,
  });
  const state = states.data?.states.find((s) => s.service === name);
  const [tone, label] = healthLabels[state?.state ?? HealthState.UNSPECIFIED];
  return (
    <p class="state-line">
      <Status tone={tone} soft>
        {label}
      </Status>
      {state?.reason && <span>{state.reason}</span>}
      {state?.incidentId && <a href={`/incidents/${state.incidentId}`}>View incident</a>}
    </p>
  );
}

function Content({ name, data }: { name: string; data: GetServiceResponse }) {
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
      <Charts name={name} />
      <Section
        title="Operations"
        flush
        note={
          data.operations.some((o) => o.waitsByDesign) &&
          "Long-lived operations, such as streams and long polls, are excluded from service latency"
        }
        actions={
          <>
            <a href={href("/traces", { service: name })}>Traces</a>
            <a href={href("/logs", { view: "records", service: name })}>Logs</a>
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
            href={(o) => href("/traces", { service: name, operation: o.name })}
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
      <div class="two-columns">
        <Edges title="Callers" edges={data.callers} peer={(e) => e.client} emptyTitle="No callers in this time range" />
        <Edges
          title="Dependencies"
          edges={data.callees}
          peer={(e) => e.server}
          emptyTitle="No dependencies in this time range"
        />
      </div>
    </>
  );
}

function Charts({ name }: { name: string }) {
  const series = useQuery(
    `service series ${name}`,
    (signal) => anomaly.querySeries({ service: name, startTime: timestamp(Date.now() - 20 * 60_000) }, { signal }),
    { intervalMillis: 10_000 },
  );
  return (
    <QueryView query={series} rows={3}>
      {(data) => (
        <div class="charts">
          {charted.map((n) => {
            const found = data.series.find((s) => s.series?.name === n && s.series.labels.service === name);
            return (
              <Section key={n} title={seriesTitle(n)}>
                {found ? (
                  <Chart
                    name={n}
                    samples={toSamples(found)}
                    label={`${seriesTitle(n)} of ${name} over the last 20 minutes`}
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
          href={(e) => `/services/${encodeURIComponent(peer(e))}`}
          columns={[
            {
              title: "Service",
              cell: (e) => (
                <span class="name">
                  {peer(e)}
                  {e.asynchronous && <span class="tag">async</span>}
                </span>
              ),
            },
            ...redColumns<Edge>((e) => e.red).filter((c) => c.title !== "p99"),
          ]}
        />
      )}
    </Section>
  );
}

function redColumns<T>(red: (row: T) => Red | undefined) {
  return [
    { title: "Rate", alignRight: true, width: "84px", cell: (r: T) => formatRate(red(r)?.rate ?? Number.NaN) },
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
