import { createClient } from "@connectrpc/connect";
import { transport } from "../../api";
import { UnknownService } from "../../components/entity-picker";
import { StoredFacts } from "../../components/facts";
import { DateTime, Page, Section } from "../../components/page";
import { Paged } from "../../components/paged";
import { ServiceName } from "../../components/service";
import { Empty, QueryView } from "../../components/states";
import { Status } from "../../components/status";
import { Table } from "../../components/table";
import { type Alert, AlertService, AlertState } from "../../gen/triflow/diagnosis/v1/alert_pb";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import { alertName, alertStatus, distinguishingLabels } from "../../model/alert";
import { millis } from "../../model/time";
import { impactOf, viewOf } from "../../model/view";
import { useQuery } from "../../query";
import { href, useRoute } from "../../router";
import { incidentHref } from "../incident/links";
import { FilterForm, type Filters, readFilters } from "./filters";
import { alertHref } from "./links";
import { AlertSeverity } from "./severity";
import "./list.css";

const client = createClient(AlertService, transport);

const states: Record<string, AlertState> = { firing: AlertState.FIRING, resolved: AlertState.RESOLVED };

async function fetchPage({ name, service, state, label }: Filters, pageToken: string, signal?: AbortSignal) {
  const request = { name, service, state: states[state], labels: label ? [label] : [], pageToken };
  const response = await client.listAlerts(request, { signal });
  return { rows: response.alerts, token: response.nextPageToken };
}

/** Lists the alerts received from Alertmanager or Grafana, with their diagnoses and facts. */
export function AlertsPage() {
  const filters = readFilters(useRoute().query);
  const key = JSON.stringify(filters);

  const query = useQuery(`alerts ${key}`, (signal) => fetchPage(filters, "", signal), {
    refreshOn: ChangeKind.INCIDENT,
    intervalMillis: 10_000,
  });

  return (
    <Page title="Alerts">
      <FilterForm key={key} filters={filters} />
      <UnknownService name={filters.service} />
      <QueryView query={query} rows={8}>
        {(first) =>
          first.rows.length === 0 ? (
            <NoAlerts filters={filters} />
          ) : (
            <Section title="Received from Alertmanager or Grafana" flush>
              <Paged first={first} next={(token) => fetchPage(filters, token)}>
                {(rows) => <AlertTable rows={rows} />}
              </Paged>
            </Section>
          )
        }
      </QueryView>
    </Page>
  );
}

function NoAlerts({ filters }: { filters: Filters }) {
  if (Object.values(filters).some(Boolean)) return <Empty title="No alerts match the filters" />;

  return (
    <Empty title="No alerts">
      To diagnose existing alerts, add a webhook for <code>/api/v1/alerts</code> to Alertmanager or Grafana.
    </Empty>
  );
}

function AlertTable({ rows }: { rows: Alert[] }) {
  const labels = distinguishingLabels(rows);

  return (
    <Table
      label="Alerts"
      rows={rows}
      id={(a) => a.id}
      href={alertHref}
      renderDetails={(a) => a.difference && <StoredFacts difference={a.difference} />}
      columns={[
        { title: "Alert", width: "24%", cell: (a) => <Name alert={a} labels={labels.get(a.id)!} /> },
        { title: "Severity", width: "100px", hideSmall: true, cell: (a) => <AlertSeverity alert={a} /> },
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
          cell: (a) => <State alert={a} />,
        },
        {
          title: "Start",
          alignRight: true,
          hideSmall: true,
          width: "136px",
          cell: (a) => <DateTime ms={millis(a.startTime)} />,
        },
      ]}
    />
  );
}

/** On a phone, the severity, state and start follow the name instead of having columns. */
function Name({ alert, labels }: { alert: Alert; labels: string[] }) {
  return (
    <>
      <strong class="alert-name" title={alert.summary}>
        {alertName(alert)}
      </strong>
      {labels.length > 0 && <span class="secondary name">{labels.join(", ")}</span>}
      <span class="alert-row-state">
        <AlertSeverity alert={alert} /> <State alert={alert} /> <DateTime ms={millis(alert.startTime)} />
      </span>
    </>
  );
}

function State({ alert }: { alert: Alert }) {
  const [tone, label] = alertStatus(alert);
  return <Status tone={tone}>{label}</Status>;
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

  const causes = viewOf(diagnosis).candidates.map((candidate) => candidate.title);
  const title = causes.join(" or ") || impactOf(diagnosis).title;
  if (diagnosis.id) return <a href={incidentHref(diagnosis.id)}>Incident: {title}</a>;

  const from = new Date(millis(diagnosis.startTime)).toISOString();
  const to = new Date(millis(diagnosis.endTime)).toISOString();
  return <a href={href("/diagnose", { service: serviceId, from, to })}>{title}</a>;
}
