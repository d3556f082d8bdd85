import type { ComponentChildren } from "preact";
import { assembly, diagnosis, ingestion } from "../api";
import { Sparkline } from "../components/chart";
import { Icon } from "../components/icons";
import { Emphasized, Tags } from "../components/incident-marks";
import { Page, RelativeTime, Section, Stat } from "../components/page";
import { IncrementalList } from "../components/paged";
import { ServiceName } from "../components/service";
import { Empty, QueryView } from "../components/states";
import { Status, StatusIcon } from "../components/status";
import { Table } from "../components/table";
import { TimeRangePicker } from "../components/time-range";
import { type Service, StatisticsView } from "../gen/triflow/assembly/v1/assembly_pb";
import { type Incident, IncidentState, type ServiceState } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import { formatPosterior, incidentTags } from "../model/incident";
import { incidentSeverityLabels, nodeIcons, nodeLabels, pluralize, type Tone } from "../model/labels";
import { formatCount, formatPercent, formatRate } from "../model/number";
import { absolute, last, refreshMillis, statisticsTimes } from "../model/range";
import type { Samples } from "../model/series";
import { serviceHref, serviceLabel } from "../model/service";
import { durationMillis, formatDuration, formatTimestamp, millis } from "../model/time";
import { impactOf, viewOf } from "../model/view";
import { useQuery } from "../query";
import { type PageRange, useTelemetryRange } from "../range";
import { href, setQuery, useRoute } from "../router";
import { Undetected } from "./gaps";
import { GettingStarted } from "./getting-started";
import { Infrastructure } from "./infrastructure";
import { byImportance, Graph, MapIncidents, stateOf, useMap } from "./map-graph";
import { usePlansAwaitingApproval } from "./remediation/awaiting";
import { trendMillis, useTrends } from "./service-trends";

const tones: [Tone, string][] = [
  ["bad", "failing"],
  ["warn", "degraded"],
  ["off", "unknown"],
  ["good", "healthy"],
];

/** Service health, incidents and plans awaiting approval. */
export function ServicesPage() {
  const range = useTelemetryRange(last("1m"));
  const current = range.to === "now";
  const map = useMap(range);

  const filter = useRoute().query.get("filter") ?? "";
  const { data } = map;

  // The graph has only the services with spans. The full list follows it, so that the two do not compete.
  const listed = useQuery(
    map.loading ? "" : `services ${range.key}`,
    (signal) =>
      assembly.listServices({ ...statisticsTimes(range, Date.now()), view: StatisticsView.NAMES }, { signal }),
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
        (data.incidents.length > 0 ? (
          <MapIncidents incidents={data.incidents} />
        ) : (
          <p>No incidents in this time range</p>
        ))}
      {rows && hasServices && <Totals services={rows} current={current} />}
      <Section
        title="Services"
        flush
        note="Unhealthy first; trends cover the 20 minutes before the end of the range"
        actions={
          <label class="field">
            <span class="sr-only">Filter services</span>
            <input
              data-search
              value={filter}
              placeholder="Filter"
              onInput={(e) => setQuery({ filter: e.currentTarget.value }, "replace")}
            />
          </label>
        }
      >
        <QueryView query={map} rows={8}>
          {() =>
            rows?.length ? (
              <IncrementalList
                rows={rows.filter((r) => serviceLabel(r.service.id).toLowerCase().includes(filter.toLowerCase()))}
                step={50}
              >
                {(shown) =>
                  shown.length > 0 ? (
                    <ServiceTable rows={shown} range={range} />
                  ) : (
                    <Empty title={`No service matches "${filter}" in this time range`} />
                  )
                }
              </IncrementalList>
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
        {formatCount(services.length)}
      </Stat>
      {services.some((r) => r.service.red) && (
        <Stat label="Requests" note="across all services with traces">
          {formatRate(rate)}
        </Stat>
      )}
    </dl>
  );
}

function ServiceTable({ rows, range }: { rows: Row[]; range: PageRange }) {
  const trends = useTrends(
    rows.map((r) => r.service.id),
    range,
  );

  const withTrend = (figure: ComponentChildren, samples: Samples | undefined, tone: Tone) => (
    <span class="trend">
      <Sparkline samples={samples} bounds={trends?.bounds} tone={`tone-${tone}`} />
      <span class="num">{figure}</span>
    </span>
  );

  return (
    <Table
      label="Services"
      rows={rows}
      id={(r) => r.service.id}
      href={(r) => href(serviceHref(r.service.id))}
      columns={[
        {
          title: "Service",
          cell: ({ service }) => (
            <span class="service-name" title={nodeLabels[service.kind]}>
              <Icon name={nodeIcons[service.kind]} />
              <strong class="name">
                <ServiceName id={service.id} />
                {!service.red && <span class="tag">no traces</span>}
              </strong>
            </span>
          ),
        },
        {
          title: "State",
          width: "165px",
          cell: (r) => (
            <span title={healthTooltip(r) || r.state[1]}>
              {r.state[1] && <Status tone={r.state[0]}>{r.state[1]}</Status>}
            </span>
          ),
        },
        {
          title: "Rate",
          alignRight: true,
          width: "160px",
          hideSmall: true,
          cell: ({ service }) =>
            withTrend(formatRate(service.red?.rate ?? Number.NaN), trends?.rate.get(service.id), "off"),
        },
        {
          title: "Errors",
          alignRight: true,
          width: "160px",
          cell: ({ service }) => {
            const samples = trends?.errors.get(service.id);
            const tone = samples?.values.some((v) => v > 0) ? "bad" : "off";
            return withTrend(<ErrorRate value={service.red?.errorRatio} />, samples, tone);
          },
        },
        {
          title: "p90",
          alignRight: true,
          width: "160px",
          hideSmall: true,
          cell: ({ service }) =>
            withTrend(formatDuration(durationMillis(service.red?.p90)), trends?.latency.get(service.id), "off"),
        },
        {
          title: "p99",
          alignRight: true,
          width: "78px",
          hideSmall: true,
          cell: (r) => formatDuration(durationMillis(r.service.red?.p99)),
        },
      ]}
    />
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
