import { createClient } from "@connectrpc/connect";
import { transport } from "../api";
import { StoredFacts } from "../components/facts";
import { Page, Section, TimeOfDay } from "../components/page";
import { Paged } from "../components/paged";
import { ServiceName } from "../components/service";
import { Empty, QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import { type Alert, AlertService } from "../gen/triflow/diagnosis/v1/alert_pb";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import { millis } from "../model/time";
import { useQuery } from "../query";
import { href } from "../router";

const client = createClient(AlertService, transport);

const fetchPage = (pageToken: string, signal?: AbortSignal) =>
  client.listAlerts({ pageToken }, { signal }).then((r) => ({ rows: r.alerts, token: r.nextPageToken }));

/** Lists the alerts received from Alertmanager, with their diagnoses and facts. */
export function AlertsPage() {
  const query = useQuery("alerts", (signal) => fetchPage("", signal), {
    refreshOn: ChangeKind.INCIDENT,
    intervalMillis: 10_000,
  });

  return (
    <Page title="Alerts">
      <QueryView query={query} rows={8}>
        {(first) =>
          first.rows.length === 0 ? (
            <Empty title="No alerts">
              To diagnose existing alerts, add a webhook receiver for <code>/api/v1/alerts</code> to Alertmanager.
            </Empty>
          ) : (
            <Section title="Received from Alertmanager" flush>
              <Paged first={first} next={fetchPage}>
                {(rows) => <AlertTable rows={rows} />}
              </Paged>
            </Section>
          )
        }
      </QueryView>
    </Page>
  );
}

function AlertTable({ rows }: { rows: Alert[] }) {
  return (
    <Table
      label="Alerts"
      rows={rows}
      id={(a) => a.id}
      renderDetails={(a) => a.difference && <StoredFacts difference={a.difference} />}
      columns={[
        { title: "Alert", width: "24%", cell: (a) => <strong title={a.summary}>{a.name}</strong> },
        {
          title: "Entity",
          width: "16%",
          hideSmall: true,
          cell: (a) => (a.serviceId ? <ServiceName id={a.serviceId} /> : "–"),
        },
        { title: "Diagnosis", cell: (a) => <Diagnosis alert={a} /> },
        {
          title: "State",
          width: "100px",
          hideSmall: true,
          cell: (a) => (a.endTime ? "Resolved" : <Status tone="warn">Firing</Status>),
        },
        { title: "Start", alignRight: true, width: "92px", cell: (a) => <TimeOfDay ms={millis(a.startTime)} /> },
      ]}
    />
  );
}

/** Links to the matching incident, or else to the diagnosis of the analyzed time range. */
function Diagnosis({ alert: { diagnosis, reason, serviceId } }: { alert: Alert }) {
  if (!diagnosis) {
    return (
      <span class="muted" title={reason}>
        {reason}
      </span>
    );
  }

  if (diagnosis.id) return <a href={href(`/incidents/${diagnosis.id}`)}>Incident: {diagnosis.title}</a>;
  const from = new Date(millis(diagnosis.startTime)).toISOString();
  const to = new Date(millis(diagnosis.endTime)).toISOString();
  return <a href={href("/diagnose", { service: serviceId, from, to })}>{diagnosis.title}</a>;
}
