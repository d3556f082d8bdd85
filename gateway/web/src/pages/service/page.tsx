import { assembly, diagnosis, isNotFound } from "../../api";
import { AmbiguousService, UnknownService, useResolvedFilter } from "../../components/entity-picker";
import { Page, RelativeTime, Section, Stat } from "../../components/page";
import { IncrementalList } from "../../components/paged";
import { Empty, QueryView } from "../../components/states";
import { Status } from "../../components/status";
import { TimeRangePicker } from "../../components/time-range";
import { type GetServiceResponse, NodeKind } from "../../gen/triflow/assembly/v1/assembly_pb";
import { HealthState, type Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import { formatPosterior } from "../../model/incident";
import { healthLabels, nodeLabels } from "../../model/labels";
import { formatPercent, formatRate, formatShort } from "../../model/number";
import { allTime, last, refreshMillis, searchTimes, statisticsTimes, type TimeRange } from "../../model/range";
import { condition } from "../../model/search";
import { serviceHref, serviceLabel } from "../../model/service";
import { durationMillis, formatDuration, millis } from "../../model/time";
import { type QueryResult, useQuery } from "../../query";
import { type PageRange, useTelemetryRange } from "../../range";
import { href, navigate } from "../../router";
import { type ChangeList, useChanges } from "../change-sources";
import { ChangeTable } from "../changes";
import { Charges } from "../charges";
import { ServiceGaps } from "../gaps";
import { IncidentList } from "../incidents/list";
import { Infrastructure } from "../infrastructure";
import { Statements } from "../statements";
import { Charts } from "./charts";
import { ownCondition, spanCondition } from "./conditions";
import { Edges, Instances, Operations, Versions } from "./tables";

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
  const isAmbiguous = result.error?.fields.some(({ field }) => field === "service");

  return (
    <Page
      title={serviceLabel(id)}
      breadcrumb={{ href: "/", label: "Services" }}
      actions={<TimeRangePicker range={range} />}
    >
      {!isAmbiguous && <State id={id} />}
      {isAmbiguous ? (
        <AmbiguousService name={id} />
      ) : result.error && isNotFound(result.error) ? (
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
      <Operations data={data} />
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
