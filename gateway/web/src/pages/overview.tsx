import { anomaly, assembly, diagnosis } from "../api";
import { Sparkline } from "../components/chart";
import { Page, RelativeTime, Section, Stat } from "../components/page";
import { IncrementalList } from "../components/paged";
import { ServiceName } from "../components/service";
import { Empty, QueryView } from "../components/states";
import { Confidence, Status, StatusIcon } from "../components/status";
import { Table } from "../components/table";
import { TimeRangePicker } from "../components/time-range";
import type { Service } from "../gen/triflow/assembly/v1/assembly_pb";
import { HealthState, type Incident, IncidentState, type ServiceState } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import { faultLabel, formatPosterior } from "../model/incident";
import { healthLabels, nodeLabels, pluralize } from "../model/labels";
import { formatCount, formatPercent, formatRate } from "../model/number";
import { closedBounds, last, refreshMillis, statisticsTimes } from "../model/range";
import { type Samples, toSamples } from "../model/series";
import { seriesServiceId, serviceHref } from "../model/service";
import { durationMillis, formatDuration, millis, timestamp } from "../model/time";
import { useQuery } from "../query";
import { type PageRange, useTimeRange } from "../range";
import { href } from "../router";
import { GettingStarted } from "./getting-started";
import { IncidentBadges } from "./incidents";
import { GraphSection } from "./map";
import { usePlansAwaitingApproval } from "./remediation/awaiting";

const mostSevereFirst = [HealthState.FAILING, HealthState.DEGRADED, HealthState.UNKNOWN, HealthState.HEALTHY];

/** Service health, open incidents and plans awaiting approval. */
export function OverviewPage() {
  const range = useTimeRange(last("1m"));
  const services = useQuery(
    `services ${range.key}`,
    async (signal) => {
      const [listed, states] = await Promise.all([
        assembly.listServices(statisticsTimes(range, Date.now()), { signal }),
        diagnosis.listServiceStates({}, { signal }),
      ]);
      return join(listed.services, states.states);
    },
    { intervalMillis: refreshMillis(range, 5000) },
  );
  const trends = useQuery(`overview lines ${range.key}`, (signal) => fetchTrends(range, signal), {
    intervalMillis: refreshMillis(range, 10_000),
  });
  return (
    <Page title="Overview" actions={<TimeRangePicker range={range} />}>
      <OpenIncidents />
      <OverviewStats services={services.data} />
      <Section
        title="Services"
        flush
        note={
          services.data &&
          `${pluralize(services.data.length, "node")}; states are current, and trends cover the 20 minutes before the end of the range`
        }
      >
        <QueryView query={services} rows={8}>
          {(rows) =>
            rows.length === 0 && range.to !== "now" ? (
              <Empty title="No services in this time range" />
            ) : rows.length === 0 ? (
              <GettingStarted />
            ) : (
              <Services rows={rows} trends={trends.data} />
            )
          }
        </QueryView>
      </Section>
      <GraphSection range={range} />
    </Page>
  );
}

interface Row {
  service: Service;
  state: ServiceState | undefined;
}

const healthOf = (row: Row) => row.state?.state || HealthState.UNKNOWN;

/** Joins services with their health, sorted by severity and then by name. */
function join(services: Service[], states: ServiceState[]): Row[] {
  const byId = new Map(states.map((s) => [s.serviceId, s]));
  const rows = services.map((service) => ({ service, state: byId.get(service.id) }));
  return rows.sort((a, b) => mostSevereFirst.indexOf(healthOf(a)) - mostSevereFirst.indexOf(healthOf(b)));
}

/** Trends cover a fixed period, because they are loaded for all services at full resolution. */
const trendMillis = 20 * 60_000;

/** Fetches request rate and p90 latency, keyed by service ID. */
async function fetchTrends(
  range: PageRange,
  signal: AbortSignal,
): Promise<Map<string, { rate?: Samples; latency?: Samples }>> {
  const { to } = closedBounds(range, Date.now());
  const bounds = { startTime: timestamp(to - trendMillis), endTime: timestamp(to) };
  const [rates, latencies] = await Promise.all([
    anomaly.querySeries({ name: "service.request.rate", ...bounds }, { signal }),
    anomaly.querySeries({ name: "service.latency.p90", ...bounds }, { signal }),
  ]);
  const out = new Map<string, { rate?: Samples; latency?: Samples }>();
  for (const s of rates.series) out.set(seriesServiceId(s.series), { rate: toSamples(s) });
  for (const s of latencies.series) {
    const name = seriesServiceId(s.series);
    out.set(name, { ...out.get(name), latency: toSamples(s) });
  }
  return out;
}

function OpenIncidents() {
  const incidents = useQuery(
    "overview incidents",
    (signal) => diagnosis.listIncidents({ state: IncidentState.OPEN, pageSize: 5 }, { signal }),
    { refreshOn: ChangeKind.INCIDENT },
  );
  const waiting = new Map(usePlansAwaitingApproval().map((r) => [r.incidentId, r.id]));
  return (
    <QueryView query={incidents} rows={2}>
      {({ incidents }) =>
        incidents.length === 0 ? (
          <p class="all-clear">
            <StatusIcon tone="good" /> No open incidents
          </p>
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
  const cause = incident.causes[0];
  return (
    <article class="alert-card">
      <StatusIcon tone="bad" />
      <div class="alert-main">
        <h2>
          <a data-row class="row-link" href={`/incidents/${incident.id}`}>
            {incident.title}
          </a>
        </h2>
        <p class="alert-note">
          Started <RelativeTime ms={millis(incident.startTime)} /> · {pluralize(incident.services.length, "service")}{" "}
          affected <IncidentBadges incident={incident} />
        </p>
      </div>
      {cause && (
        <div class="alert-cause">
          <span class="alert-label">Probable cause</span>
          <span>
            <strong>
              <ServiceName id={cause.serviceId || cause.service} />
            </strong>{" "}
            <span class="muted">{faultLabel(cause)}</span>
          </span>
        </div>
      )}
      {cause && <Confidence value={cause.confidence} />}
      {plan && (
        <a class="button is-primary alert-action" href={`/remediations/${plan}`}>
          Review plan
        </a>
      )}
    </article>
  );
}

function OverviewStats({ services }: { services: Row[] | undefined }) {
  const ledger = useQuery("overview ledger", (signal) => assembly.getLedger({}, { signal }), { intervalMillis: 5000 });
  const countByState = (state: HealthState) => services?.filter((r) => healthOf(r) === state).length ?? 0;
  const rate = services?.reduce((sum, r) => sum + (r.service.red?.rate ?? 0), 0);
  const l = ledger.data;
  const dropped = l?.dropped.reduce((sum, d) => sum + d.spans, 0n);
  return (
    <dl class="stats">
      <Stat
        label="Services"
        note={
          services && (
            <span class="health-counts">
              {mostSevereFirst.map((s) => (
                <span key={s} title={healthLabels[s][1]}>
                  <StatusIcon tone={healthLabels[s][0]} />
                  {countByState(s)}
                  <span class="sr-only"> {healthLabels[s][1]}</span>
                </span>
              ))}
            </span>
          )
        }
      >
        {services ? services.length : "–"}
      </Stat>
      <Stat label="Requests" note="across all services">
        {rate === undefined ? "–" : formatRate(rate)}
      </Stat>
      <Stat label="Traces kept" note={l ? `of ${formatCount(l.tracesKept + l.tracesDropped)} evaluated` : undefined}>
        {l ? formatCount(l.tracesKept) : "–"}
      </Stat>
      <Stat label="Live traces" note={l ? `${formatCount(l.pending)} spans pending` : undefined}>
        {l ? formatCount(l.tracesOpen) : "–"}
      </Stat>
      <Stat label="Spans received" note={l ? `${formatCount(dropped ?? 0n)} sampled out` : undefined}>
        {l ? formatCount(l.received) : "–"}
      </Stat>
    </dl>
  );
}

function Services({
  rows,
  trends,
}: {
  rows: Row[];
  trends: Map<string, { rate?: Samples; latency?: Samples }> | undefined;
}) {
  return (
    <IncrementalList rows={rows}>
      {(shown) => (
        <Table
          label="Services"
          rows={shown}
          id={(r) => r.service.id}
          href={(r) => href(serviceHref(r.service.id))}
          columns={[
            {
              title: "Service",
              width: "21%",
              cell: (r) => (
                <strong class="name">
                  <ServiceName id={r.service.id} />
                </strong>
              ),
            },
            {
              title: "State",
              width: "124px",
              cell: (r) => (
                <span title={r.state?.posterior && formatPosterior(r.state.posterior)}>
                  <Health state={r.state} />
                </span>
              ),
            },
            {
              title: "Kind",
              width: "84px",
              hideSmall: true,
              cell: (r) => <span class="muted">{nodeLabels[r.service.kind]}</span>,
            },
            {
              title: "Rate",
              alignRight: true,
              width: "104px",
              cell: (r) => formatRate(r.service.red?.rate ?? Number.NaN),
            },
            {
              title: "Rate trend",
              width: "116px",
              hideMedium: true,
              cell: (r) => <Sparkline samples={trends?.get(r.service.id)?.rate} />,
            },
            {
              title: "Errors",
              alignRight: true,
              width: "72px",
              cell: (r) => <ErrorRate value={r.service.red?.errorRatio} />,
            },
            {
              title: "p90",
              alignRight: true,
              width: "78px",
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
              cell: (r) => <Sparkline samples={trends?.get(r.service.id)?.latency} tone={healthTone(r.state)} />,
            },
            {
              title: "Reason",
              cell: (r) => (
                <span class="clip muted" title={r.state?.reason}>
                  {r.state?.reason}
                </span>
              ),
              hideMedium: true,
            },
          ]}
        />
      )}
    </IncrementalList>
  );
}

function Health({ state }: { state: ServiceState | undefined }) {
  const [tone, label] = healthLabels[state?.state ?? HealthState.UNSPECIFIED];
  return <Status tone={tone}>{label}</Status>;
}

function healthTone(state: ServiceState | undefined): string {
  return `tone-${healthLabels[state?.state ?? HealthState.UNSPECIFIED][0]}`;
}

function ErrorRate({ value }: { value: number | undefined }) {
  if (value === undefined) return <>–</>;
  return (
    <span class={value === 0 ? "muted" : value >= 0.05 ? "tone-bad strong" : undefined}>{formatPercent(value)}</span>
  );
}
