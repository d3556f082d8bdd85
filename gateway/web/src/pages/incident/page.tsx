import { diagnosis, remediation } from "../../api";
import { openWithTenant } from "../../auth";
import { useReadOnly } from "../../components/auth";
import { Page, Section, TimeOfDay } from "../../components/page";
import { IncrementalList } from "../../components/paged";
import { QueryView } from "../../components/states";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import { pluralize } from "../../model/labels";
import { currentPlan } from "../../model/plan";
import { millis } from "../../model/time";
import { useQuery } from "../../query";
import { href } from "../../router";
import { AnomalyTable } from "../anomalies";
import { PlanTable } from "../remediation/list";
import { Plan } from "../remediation/plan";
import { FeedbackButtons } from "./feedback";
import { Reasoning } from "./reasoning";
import { StateButtons } from "./state";
import { Summary } from "./summary";

/** An incident: the summary and remediation plans, followed by the reasoning and timeline. */
export function IncidentPage({ id }: { id: string }) {
  const result = useQuery(
    `incident ${id}`,
    async (signal) => (await diagnosis.getIncident({ id }, { signal })).incident!,
    { refreshOn: ChangeKind.INCIDENT },
  );
  const readOnly = useReadOnly();
  const actions = result.data && (
    <div class="incident-actions">
      {!readOnly && <StateButtons incident={result.data} />}
      {!readOnly && <FeedbackButtons incident={result.data} />}
      <a
        class="button"
        href={href("/api/v1/evidence", { incident_id: id })}
        download={`incident-${id}.bundle`}
        onClick={openWithTenant}
      >
        Download bundle
      </a>
    </div>
  );
  return (
    <Page
      title={result.data?.title ?? "Incident"}
      breadcrumb={{ href: "/incidents", label: "Incidents" }}
      actions={actions}
    >
      <QueryView query={result}>{(incident) => <Content incident={incident} />}</QueryView>
    </Page>
  );
}

function Content({ incident }: { incident: Incident }) {
  return (
    <>
      <Summary incident={incident}>
        <Plans incidentId={incident.id} />
      </Summary>
      <Reasoning incident={incident} />
      <Timeline incident={incident} />
    </>
  );
}

function Plans({ incidentId }: { incidentId: string }) {
  const plans = useQuery(
    `plans of ${incidentId}`,
    (signal) => remediation.listRemediations({ incidentId, pageSize: 200 }, { signal }),
    { refreshOn: ChangeKind.REMEDIATION, intervalMillis: 10_000 },
  );
  return (
    <QueryView query={plans} rows={1}>
      {({ remediations, noPlanReason }) => {
        const current = currentPlan(remediations);
        const earlier = remediations.filter((p) => p !== current);
        return (
          <>
            {/* The key closes the approval dialog of a plan that is replaced. */}
            {current && <Plan key={current.id} id={current.id} />}
            {noPlanReason && (
              <p class="name">
                <strong>{current ? "No further plan:" : "No plan:"}</strong> {noPlanReason}
              </p>
            )}
            {earlier.length > 0 && (
              <Section title="Earlier plans" flush>
                <PlanTable label="Earlier plans" rows={earlier} />
              </Section>
            )}
          </>
        );
      }}
    </QueryView>
  );
}

function Timeline({ incident: { timeline, anomalies } }: { incident: Incident }) {
  return (
    <Section title="Timeline">
      <div class="incident-stack">
        <ol class="incident-timeline">
          {timeline.map((event, i) => (
            <li key={i}>
              <TimeOfDay ms={millis(event.time)} /> <span>{event.description}</span>
            </li>
          ))}
        </ol>
        {anomalies.length > 0 && (
          <details>
            <summary>{pluralize(anomalies.length, "anomaly", "anomalies")} in the affected services</summary>
            <IncrementalList rows={anomalies}>{(rows) => <AnomalyTable rows={rows} />}</IncrementalList>
          </details>
        )}
      </div>
    </Section>
  );
}
