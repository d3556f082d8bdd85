import { diagnosis } from "../api";
import { Page, RelativeTime, Section, Tabs } from "../components/page";
import { Paged } from "../components/paged";
import { Empty, QueryView } from "../components/states";
import { Confidence, Status } from "../components/status";
import { Table } from "../components/table";
import { type Incident, IncidentState } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import { causeLabels } from "../model/labels";
import { serviceLabel } from "../model/service";
import { formatDuration, millis } from "../model/time";
import { useQuery } from "../query";
import { useRoute, withQuery } from "../router";

const states: Record<string, IncidentState> = { open: IncidentState.OPEN, resolved: IncidentState.RESOLVED };

export function IncidentsPage() {
  const selected = useRoute().query.get("state") ?? "";
  const state = states[selected] ?? IncidentState.UNSPECIFIED;
  const fetchPage = (pageToken: string, signal?: AbortSignal) =>
    diagnosis
      .listIncidents({ state, pageSize: 50, pageToken }, { signal })
      .then((r) => ({ rows: r.incidents, token: r.nextPageToken }));
  const first = useQuery(`incidents ${selected}`, (signal) => fetchPage("", signal), {
    refreshOn: ChangeKind.INCIDENT,
  });
  const tabs = [
    { id: "", label: "All" },
    { id: "open", label: "Open" },
    { id: "resolved", label: "Resolved" },
  ].map((t) => ({ ...t, href: withQuery({ state: t.id || undefined }) }));
  return (
    <Page title="Incidents" actions={<Tabs label="State" current={selected} items={tabs} />}>
      <Section title="Incidents" flush note="Newest first">
        <QueryView query={first} rows={6}>
          {(data) =>
            data.rows.length === 0 ? (
              <Empty title={selected ? `No ${selected} incidents` : "No incidents"}>
                An incident is created when anomalies occur together in related services.
              </Empty>
            ) : (
              <Paged first={data} next={fetchPage}>
                {(rows) => <Incidents rows={rows} />}
              </Paged>
            )
          }
        </QueryView>
      </Section>
    </Page>
  );
}

function Incidents({ rows }: { rows: Incident[] }) {
  return (
    <Table
      label="Incidents"
      rows={rows}
      id={(i) => i.id}
      href={(i) => `/incidents/${encodeURIComponent(i.id)}`}
      columns={[
        { title: "Incident", cell: (i) => <strong>{i.title}</strong> },
        { title: "State", width: "116px", cell: (i) => <IncidentStatus state={i.state} /> },
        {
          title: "Probable cause",
          width: "230px",
          hideSmall: true,
          cell: ({ causes: [c] }) =>
            c ? (
              `${serviceLabel(c.serviceId)}, ${causeLabels[c.kind][0].toLowerCase()}`
            ) : (
              <span class="muted">unknown</span>
            ),
        },
        {
          title: "Confidence",
          width: "170px",
          hideSmall: true,
          cell: ({ causes: [c] }) => c && <Confidence value={c.confidence} />,
        },
        { title: "Duration", alignRight: true, width: "100px", hideSmall: true, cell: incidentDuration },
        { title: "Start", alignRight: true, width: "110px", cell: (i) => <RelativeTime ms={millis(i.startTime)} /> },
      ]}
    />
  );
}

function incidentDuration(i: Incident): string {
  return i.endTime ? formatDuration(millis(i.endTime) - millis(i.startTime)) : "Ongoing";
}

export function IncidentStatus({ state }: { state: IncidentState }) {
  return state === IncidentState.OPEN ? <Status tone="bad">Open</Status> : <Status tone="good">Resolved</Status>;
}
