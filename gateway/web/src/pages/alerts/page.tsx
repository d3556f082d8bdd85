import { Page, TimeOfDay, useDocumentTitle } from "../../components/page";
import { Empty, ErrorAlert, QueryView } from "../../components/states";
import type { Alert } from "../../gen/triflow/diagnosis/v1/alert_pb";
import { alertName, alertStatus } from "../../model/alert";
import { formatDay, millis } from "../../model/time";
import type { QueryResult } from "../../query";
import { useRoute } from "../../router";
import { Part } from "../incident/part";
import { Analysis } from "./analysis";
import { AlertBar } from "./bar";
import { type Firings, useFirings } from "./firings";
import { alertHref } from "./links";
import "./page.css";

/** One firing of an alert, with its report. item is its ID, or the fingerprint for the latest firing. */
export function AlertPage({ item }: { item: string }) {
  const fingerprint = useRoute().query.get("fingerprint") ?? "";
  const result = useFirings(fingerprint, item === fingerprint ? "" : item);

  if (result.data?.selected) return <Content alert={result.data.selected} others={result.data.others} query={result} />;

  return (
    <Page title="Alert" breadcrumb={{ href: "/alerts", label: "Alerts" }}>
      <QueryView query={result}>
        {() => (
          <Empty title="Waiting for the alert">
            Triflow has not received this alert yet, or no longer has it. This page updates when the alert arrives.
          </Empty>
        )}
      </QueryView>
    </Page>
  );
}

function Content({ alert, others, query }: { alert: Alert; others: Alert[]; query: QueryResult<Firings> }) {
  useDocumentTitle(alertName(alert));

  return (
    <div class="page incident-page">
      <AlertBar alert={alert} />
      <div class="incident">
        {query.error && <ErrorAlert error={query.error} onRetry={query.reload} />}
        {alert.summary && <p class="alert-summary">{alert.summary}</p>}
        <Analysis key={alert.id} alert={alert} />
        <div class="incident-parts">
          <Labels labels={alert.labels} />
          <OtherFirings firings={others} />
        </div>
      </div>
    </div>
  );
}

function Labels({ labels }: { labels: Record<string, string> }) {
  const names = Object.keys(labels).sort();
  if (names.length === 0) return null;

  return (
    <Part title="Labels">
      <ul class="alert-labels">
        {names.map((name) => (
          <li key={name}>
            <span class="muted">{name}=</span>
            {labels[name]}
          </li>
        ))}
      </ul>
    </Part>
  );
}

function OtherFirings({ firings }: { firings: Alert[] }) {
  if (firings.length === 0) return null;

  return (
    <Part title="Other firings">
      <ul class="alert-firings">
        {firings.map((firing) => (
          <li key={firing.id}>
            <a href={alertHref(firing)}>
              {formatDay(millis(firing.startTime))}, <TimeOfDay ms={millis(firing.startTime)} />
            </a>{" "}
            <span class="muted">{alertStatus(firing)[1]}</span>
          </li>
        ))}
      </ul>
    </Part>
  );
}
