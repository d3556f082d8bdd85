import type { ComponentChildren } from "preact";
import { StoredFacts } from "../../components/facts";
import { Warnings } from "../../components/status";
import type { Alert } from "../../gen/triflow/diagnosis/v1/alert_pb";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { hasFindings } from "../../model/alert";
import { incidentPeriod } from "../../model/difference";
import { absolute, rangeLabel } from "../../model/range";
import { diffHref } from "../../range";
import { incidentHref } from "../incident/links";
import { Report } from "../incident/report";
import { Step } from "../incident/step";

/** The report of an alert, or the reason why it has none. */
export function Analysis({ alert }: { alert: Alert }) {
  const { report, reason, difference } = alert;

  if (!report) {
    return (
      <Notice title={alert.analysisTime ? "No report" : "Waiting for the analysis"}>
        {reason && <p>{reason}</p>}
        <Notes alert={alert} />
        {difference && <StoredFacts difference={difference} />}
      </Notice>
    );
  }

  if (!hasFindings(report)) {
    return (
      <Notice title={report.title}>
        <Period report={report} service={alert.serviceId} />
        <Notes alert={alert} />
      </Notice>
    );
  }

  return (
    <Report incident={report} next={<Step incident={report} />}>
      <Notes alert={alert} />
    </Report>
  );
}

function Notice({ title, children }: { title: string; children: ComponentChildren }) {
  return (
    <section class="incident-stack" aria-label="Analysis">
      <h2 class="impact-title">{title}</h2>
      {children}
    </section>
  );
}

function Period({ report, service }: { report: Incident; service: string }) {
  const period = incidentPeriod(report);

  return (
    <p>
      <span class="muted">{rangeLabel(absolute(period))}</span>{" "}
      <a class="text-action" href={diffHref({ service, environment: report.environment }, period)}>
        Explore this period
      </a>
    </p>
  );
}

function Notes({ alert: { diagnosis, report, reason, serviceId } }: { alert: Alert }) {
  // The reason may only repeat the title of the report.
  const explainsScope = report && !serviceId && reason && reason !== `${report.title}.`;

  return (
    <>
      {diagnosis?.id && (
        <p>
          Triflow has an <a href={incidentHref(diagnosis.id)}>incident for this fault</a>.
        </p>
      )}
      <Warnings warnings={report?.warnings ?? []} />
      {explainsScope && <p class="muted">{reason}</p>}
    </>
  );
}
