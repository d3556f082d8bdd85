import { useState } from "preact/hooks";
import { anomaly, assembly, diagnosis, ingestion } from "../api";
import { Sparkline } from "../components/chart";
import { Emphasized, Tags } from "../components/incident-marks";
import { Page, RelativeTime, Section, Stat } from "../components/page";
import { IncrementalList } from "../components/paged";
import { ServiceName } from "../components/service";
import { Empty, QueryView } from "../components/states";
import { Status, StatusIcon } from "../components/status";
import { Table } from "../components/table";
import { TimeRangePicker } from "../components/time-range";
import type { Service } from "../gen/triflow/assembly/v1/assembly_pb";
import { type Incident, IncidentState, type ServiceState } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import { formatPosterior, incidentTags } from "../model/incident";
import { incidentSeverityLabels, nodeLabels, pluralize, type Tone } from "../model/labels";
import { formatPercent, formatRate } from "../model/number";
import { absolute, type Bounds, closedBounds, last, refreshMillis, statisticsTimes } from "../model/range";
import { type Samples, toSamples } from "../model/series";
import { seriesServiceId, serviceHref } from "../model/service";
import { durationMillis, formatDuration, formatTimestamp, millis, timestamp } from "../model/time";
import { impactOf, viewOf } from "../model/view";
import { useQuery } from "../query";
import { type PageRange, useTimeRange } from "../range";
import { href } from "../router";
import { Undetected } from "./gaps";
import { GettingStarted } from "./getting-started";
import { Infrastructure } from "./infrastructure";
import { byImportance, Causes, Graph, stateOf, useMap } from "./map";
import { usePlansAwaitingApproval } from "./remediation/awaiting";

const tones: [Tone, string][] = [
  ["bad", "failing"],
  ["warn", "degraded"],
  ["off", "unknown"],
  ["good", "healthy"],
];

/** Service health, incidents and plans awaiting approval. */
export function ServicesPage() {
  const range = useTimeRange(last("1m"));
  const current = range.to === "now";
  const map = useMap(range);

  const trends = useQuery(`service trends ${range.key}`, (signal) => fetchTrends(range, signal), {
    intervalMillis: refreshMillis(range, 10_000),
  });

  const [filter, setFilter] = useState("");
  const { data } = map;

  // The graph has only the services with spans.
  const listed = useQuery(
    `services ${range.key}`,
    (signal) => assembly.listServices(statisticsTimes(range, Date.now()), { signal }),
    { intervalMillis: refreshMillis(range, 15_000) },
  );

  const traced = new Set(data?.services.map((s) => s.id));
  const untraced = listed.data?.services.filter((s) => !s.red && !traced.has(s.id)) ?? [];

  const rows =
    data &&
    byImportance({ ...data, services: [...data.services, ...untraced] }).map((service) => ({
      service,
      state: stateOf(data, service.id),
      health: data.health.get(service.id),
    }));

  const hasServices = Boolean(rows?.length);

  return (
    <Page title="Services" actions={<TimeRangePicker range={range} />}>
      {current && <OpenIncidents hasServices={hasServices} />}
      {!current &&
        data &&
        (data.incidents.length > 0 ? <Causes incidents={data.incidents} /> : <p>No incidents in this time range</p>)}
      {rows && hasServices && <Totals services={rows} current={current} />}
      <Section
        title="Services"
        flush
        note="Unhealthy first; trends cover the 20 minutes before the end of the range"
        actions={
          <label class="field">
            <span class="sr-only">Filter services</span>
            <input data-search value={filter} placeholder="Filter" onInput={(e) => setFilter(e.currentTarget.value)} />
          </label>
        }
      >
        <QueryView query={map} rows={8}>
          {() =>
            rows?.length ? (
              <Services
                rows={rows.filter((r) => r.service.id.toLowerCase().includes(filter.toLowerCase()))}
                trends={trends.data}
              />
            ) : (
              <QueryView query={listed} rows={3}>
                {() => <NoServices />}
              </QueryView>
            )
          }
        </QueryView>
      </Section>
      {data && traced.size > 0 && <Graph data={data} />}
      <Infrastructure range={range} />
    </Page>
  );
}

interface Row {
  service: Service;
  state: [Tone, string];
  health: ServiceState | undefined;
}

/** Request rate, error rate and p90 latency by service ID. */
interface Trends {
  bounds: Bounds;
  rate: Map<string, Samples>;
  errors: Map<string, Samples>;
  latency: Map<string, Samples>;
}

/** Trends cover a fixed period, because they are loaded for all services at full resolution. */
const trendMillis = 20 * 60_000;

async function fetchTrends(range: PageRange, signal: AbortSignal): Promise<Trends> {
  const { to } = closedBounds(range, Date.now());

  const fetchSeries = async (name: string) => {
    const { series } = await anomaly.querySeries(
      { name, startTime: timestamp(to - trendMillis), endTime: timestamp(to) },
      { signal },
    );

    return new Map(series.map((s) => [seriesServiceId(s.series), toSamples(s)]));
  };

  const [rate, errors, latency] = await Promise.all([
    fetchSeries("service.request.rate"),
    fetchSeries("service.error.ratio"),
    fetchSeries("service.latency.p90"),
  ]);

  const from = Math.min(to - 1, ...[...rate.values()].map((s) => s.times[0] ?? to));
  return { bounds: { from, to }, rate, errors, latency };
}

/** Explains an empty list: with the setup commands if nothing was received, or else with a link to the latest data. */
function NoServices() {
  const received = useQuery(
    "received telemetry",
    async (signal) => {
      const [{ signals }, { traces }] = await Promise.all([
        ingestion.getLedger({}, { signal }),
        assembly.searchTraces({ pageSize: 1 }, { signal }),
      ]);

      return { hasAccepted: signals.some((s) => s.accepted > 0n), latest: traces[0] };
    },
    { intervalMillis: 5000 },
  );

  return (
    <QueryView query={received} rows={3}>
      {({ hasAccepted, latest }) => {
        if (!hasAccepted && !latest) return <GettingStarted />;

        return (
          <Empty title="No requests in this time range">
            {latest ? (
              <LatestTrace time={millis(latest.startTime)} />
            ) : (
              "Telemetry was received, but no trace is stored."
            )}
          </Empty>
        );
      }}
    </QueryView>
  );
}

function LatestTrace({ time }: { time: number }) {
  const range = absolute({ from: time - trendMillis, to: time + 10_000 });

  return (
    <>
      <p>The latest trace is from {formatTimestamp(time).slice(0, 19)}.</p>
      <p>
        <a class="button" href={href("/", { ...range })}>
          Show that time
        </a>
      </p>
    </>
  );
}

/** Lists the open incidents. Without services, their absence says nothing about health and is not shown. */
function OpenIncidents({ hasServices }: { hasServices: boolean }) {
  const incidents = useQuery(
    "open incidents",
    (signal) => diagnosis.listIncidents({ state: IncidentState.OPEN, pageSize: 5 }, { signal }),
    { refreshOn: ChangeKind.INCIDENT },
  );

  const waiting = new Map(usePlansAwaitingApproval().map((r) => [r.incidentId, r.id]));

  return (
    <QueryView query={incidents} rows={2}>
      {({ incidents }) =>
        incidents.length === 0 ? (
          hasServices && (
            <>
              <p class="all-clear">
                <StatusIcon tone="good" /> No open incidents
              </p>
              <Undetected service="" range={last("15m")} />
            </>
          )
        ) : (
          <div class="alerts">
            {incidents.map((i) => (
              <IncidentCard key={i.id} incident={i} plan={waiting.get(i.id)} />
            ))}
          </div>
        )
      }
    </QueryView>
  );
}

function IncidentCard({ incident, plan }: { incident: Incident; plan: string | undefined }) {
  const { certaintyLabel, candidates } = viewOf(incident);
  const [tone] = incidentSeverityLabels[incident.severity];

  return (
    <article class={`alert-card is-${tone}`}>
      <StatusIcon tone={tone} />
      <div class="alert-main">
        <h2>
          <a data-row class="row-link" href={`/incidents/${incident.id}`}>
            {impactOf(incident).title}
          </a>
        </h2>
        <p class="alert-note links">
          <span>
            Started <RelativeTime ms={millis(incident.startTime)} /> · {pluralize(incident.services.length, "service")}{" "}
            affected
          </span>
          <Tags labels={incidentTags(incident)} />
        </p>
      </div>
      {candidates.length > 0 && (
        <div class="alert-cause">
          <span class="alert-label">{certaintyLabel}</span>
          {candidates.map(({ title, entity }) => (
            <span key={title}>
              <Emphasized text={title} part={entity} />
            </span>
          ))}
        </div>
      )}
      {plan && (
        <a class="button is-primary alert-action" href={`/remediations/${plan}`}>
          Review plan
        </a>
      )}
    </article>
  );
}

function Totals({ services, current }: { services: Row[]; current: boolean }) {
  const countByState = (tone: Tone) => services.filter((r) => r.state[0] === tone).length;
  const rate = services.reduce((sum, r) => sum + (r.service.red?.rate ?? 0), 0);

  return (
    <dl class="stats">
      <Stat
        label="Services"
        note={
          current && (
            <span class="health-counts">
              {tones.map(([tone, label]) => (
                <span key={tone} title={label}>
                  <StatusIcon tone={tone} />
                  {countByState(tone)}
                  <span class="sr-only"> {label}</span>
                </span>
              ))}
            </span>
          )
        }
      >
        {services.length}
      </Stat>
      {services.some((r) => r.service.red) && (
        <Stat label="Requests" note="across all services with traces">
          {formatRate(rate)}
        </Stat>
      )}
    </dl>
  );
}

function Services({ rows, trends }: { rows: Row[]; trends: Trends | undefined }) {
  return (
    <IncrementalList rows={rows} step={50}>
      {(shown) => (
        <Table
          label="Services"
          rows={shown}
          id={(r) => r.service.id}
          href={(r) => href(serviceHref(r.service.id))}
          columns={[
            {
              title: "Service",
              cell: (r) => (
                <strong class="name">
                  <ServiceName id={r.service.id} />
                </strong>
              ),
            },
            {
              title: "State",
              width: "150px",
              cell: (r) => (
                <span title={healthTooltip(r)}>{r.state[1] && <Status tone={r.state[0]}>{r.state[1]}</Status>}</span>
              ),
            },
            {
              title: "Kind",
              width: "100px",
              hideSmall: true,
              cell: (r) => <span class="muted">{r.service.red ? nodeLabels[r.service.kind] : "no traces"}</span>,
            },
            {
              title: "Rate",
              alignRight: true,
              width: "104px",
              hideSmall: true,
              cell: (r) => formatRate(r.service.red?.rate ?? Number.NaN),
            },
            {
              title: "Rate trend",
              width: "116px",
              hideMedium: true,
              cell: (r) => <Sparkline samples={trends?.rate.get(r.service.id)} bounds={trends?.bounds} />,
            },
            {
              title: "Errors",
              alignRight: true,
              width: "72px",
              cell: (r) => <ErrorRate value={r.service.red?.errorRatio} />,
            },
            {
              title: "Error trend",
              width: "116px",
              hideMedium: true,
              cell: (r) => {
                const samples = trends?.errors.get(r.service.id);
                const tone = samples?.values.some((v) => v > 0) ? "tone-bad" : "tone-off";
                return <Sparkline samples={samples} bounds={trends?.bounds} tone={tone} />;
              },
            },
            {
              title: "p90",
              alignRight: true,
              width: "78px",
              hideSmall: true,
              cell: (r) => formatDuration(durationMillis(r.service.red?.p90)),
            },
            {
              title: "p99",
              alignRight: true,
              width: "78px",
              hideSmall: true,
              cell: (r) => formatDuration(durationMillis(r.service.red?.p99)),
            },
            {
              title: "p90 trend",
              width: "116px",
              hideMedium: true,
              cell: (r) => (
                <Sparkline
                  samples={trends?.latency.get(r.service.id)}
                  bounds={trends?.bounds}
                  tone={`tone-${r.state[0]}`}
                />
              ),
            },
          ]}
        />
      )}
    </IncrementalList>
  );
}

function healthTooltip({ health }: Row) {
  if (health?.reason) return health.reason;
  return health?.posterior && formatPosterior(health.posterior);
}

function ErrorRate({ value }: { value: number | undefined }) {
  if (value === undefined) return <>–</>;

  const severityClass = value >= 0.05 ? "tone-bad strong" : undefined;
  return <span class={value === 0 ? "muted" : severityClass}>{formatPercent(value)}</span>;
}
