import { diagnosis } from "../api";
import { Page, RelativeTime, Section } from "../components/page";
import { Paged, usePages } from "../components/paged";
import { Empty, QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import { SearchAllTime, TimeRangePicker } from "../components/time-range";
import { type Incident, IncidentState, type Severity } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import { causeLabel, dispositionLabel, incidentDuration } from "../model/incident";
import { incidentSeverityLabels, verdictLabels } from "../model/labels";
import { allTime, last } from "../model/range";
import { serviceLabel } from "../model/service";
import { millis } from "../model/time";
import { useQuery } from "../query";
import { useTimeRange } from "../range";
import { setQuery, useRoute } from "../router";
import { ServiceSelect } from "./filters";
import { Undetected } from "./gaps";
import { usePlansAwaitingApproval } from "./remediation/awaiting";

const states: Record<string, IncidentState> = { open: IncidentState.OPEN, resolved: IncidentState.RESOLVED };

export function IncidentsPage() {
  const { query } = useRoute();
  const selected = query.get("state") ?? "";
  const service = query.get("service") ?? "";
  const state = states[selected] ?? IncidentState.UNSPECIFIED;
  const range = useTimeRange(allTime);

  const pages = usePages(
    `incidents ${selected} ${service}`,
    range,
    (page, signal) =>
      diagnosis
        .listIncidents({ ...page, state, service, pageSize: 50 }, { signal })
        .then((r) => ({ rows: r.incidents, token: r.nextPageToken })),
    { refreshOn: ChangeKind.INCIDENT },
  );

  const health = useQuery("service states", (signal) => diagnosis.listServiceStates({}, { signal }));
  const known = health.data?.states.map((s) => s.serviceId) ?? [];

  return (
    <Page
      title="Incidents"
      actions={
        <>
          <a class="button" href="/diagnose">
            Diagnose
          </a>
          <TimeRangePicker range={range} />
        </>
      }
    >
      <Section
        title="Incidents"
        flush
        note="Newest first"
        actions={
          <>
            <label class="select">
              <span class="sr-only">State</span>
              <select value={selected} onChange={(e) => setQuery({ state: e.currentTarget.value })}>
                <option value="">All states</option>
                <option value="open">Open</option>
                <option value="resolved">Resolved</option>
              </select>
            </label>
            <ServiceSelect value={service} options={known} onChange={(id) => setQuery({ service: id })} />
          </>
        }
      >
        <QueryView query={pages} rows={6}>
          {(data) =>
            data.first.rows.length === 0 ? (
              <Empty
                title={`No ${selected && `${selected} `}incidents${service && ` of ${serviceLabel(service)}`}${range.selected ? " in this time range" : ""}`}
              >
                An incident opens when traces, metrics or logs show a fault, or when a service stops reporting.
                <Undetected service={service} range={range.selected ? range : last("15m")} />
                <SearchAllTime range={range} />
              </Empty>
            ) : (
              <Paged {...data}>{(rows) => <IncidentTable rows={rows} />}</Paged>
            )
          }
        </QueryView>
      </Section>
    </Page>
  );
}

export function IncidentTable({ rows }: { rows: Incident[] }) {
  const awaiting = new Set(usePlansAwaitingApproval().map((p) => p.incidentId));

  return (
    <Table
      label="Incidents"
      rows={rows}
      id={(i) => i.id}
      href={(i) => `/incidents/${encodeURIComponent(i.id)}`}
      columns={[
        {
          title: "Incident",
          cell: (i) => (
            <span class="links">
              <strong>{i.title}</strong>
              <IncidentBadges incident={i} />
              {awaiting.has(i.id) && (
                <Status tone="warn" soft>
                  Awaiting approval
                </Status>
              )}
            </span>
          ),
        },
        { title: "State", width: "116px", cell: (i) => <IncidentStatus incident={i} /> },
        { title: "Severity", width: "116px", cell: (i) => <IncidentSeverity severity={i.severity} /> },
        { title: "Cause", width: "270px", hideMedium: true, cell: causeText },
        { title: "Verdict", width: "180px", hideSmall: true, cell: verdictText },
        { title: "Duration", alignRight: true, width: "100px", hideSmall: true, cell: incidentDuration },
        {
          title: "Start",
          alignRight: true,
          width: "110px",
          hideSmall: true,
          cell: (i) => <RelativeTime ms={millis(i.startTime)} />,
        },
      ]}
    />
  );
}

function causeText({ feedback, causes }: Incident): string {
  const cause = feedback ?? causes[0];
  return cause ? causeLabel(cause) : "Unknown";
}

function verdictText({ feedback, verdict, causes: [cause] }: Incident): string {
  if (feedback) return feedback.confirmed ? "Confirmed by a user" : "Corrected by a user";
  return cause?.tied ? `${verdictLabels[verdict]}, tied` : verdictLabels[verdict];
}

export function IncidentSeverity({ severity }: { severity: Severity }) {
  const [tone, label] = incidentSeverityLabels[severity];
  return <Status tone={tone}>{label}</Status>;
}

export function IncidentStatus({ incident: { state, severity } }: { incident: Incident }) {
  const [tone] = incidentSeverityLabels[severity];
  return state === IncidentState.OPEN ? <Status tone={tone}>Open</Status> : <Status tone="good">Resolved</Status>;
}

export function IncidentBadges({ incident }: { incident: Incident }) {
  const { state, acknowledgement, live, mute, disposition, downgrade, history, importance, team } = incident;

  return (
    <>
      {disposition && (
        <Status tone="off" soft>
          {dispositionLabel(disposition)}
        </Status>
      )}
      {downgrade && (
        <Status tone="off" soft>
          Lowered
        </Status>
      )}
      {importance === "low" && <span class="muted">Low importance</span>}
      {team && <span class="muted">{`Team ${team}`}</span>}
      {history && <span class="muted">{`Seen ${history.count}× before`}</span>}
      {acknowledgement && state === IncidentState.OPEN && (
        <Status tone="busy" soft>
          Acknowledged
        </Status>
      )}
      {mute && (
        <Status tone="off" soft>
          Muted
        </Status>
      )}
      {!live && (
        <Status tone="off" soft>
          Historical
        </Status>
      )}
    </>
  );
}
