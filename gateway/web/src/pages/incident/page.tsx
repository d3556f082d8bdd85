import { diagnosis, remediation } from "../../api";
import { openWithToken } from "../../auth";
import { Page, Section, TimeOfDay } from "../../components/page";
import { IncrementalList } from "../../components/paged";
import { QueryView } from "../../components/states";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import { RemediationState } from "../../gen/triflow/remediation/v1/remediation_pb";
import { pluralize } from "../../model/labels";
import { millis } from "../../model/time";
import { useQuery } from "../../query";
import { href } from "../../router";
import { AnomalyTable } from "../anomalies";
import { Plan } from "../plan";
import { FeedbackButtons } from "./feedback";
import { Reasoning } from "./reasoning";
import { Summary } from "./summary";

/** An incident: the summary, followed by the reasoning, timeline and remediation plans. */
export function IncidentPage({ id }: { id: string }) {
  const result = useQuery(
    `incident ${id}`,
    async (signal) => (await diagnosis.getIncident({ id }, { signal })).incident!,
    { refreshOn: ChangeKind.INCIDENT },
  );
  const actions = result.data && (
    <div class="incident-actions">
      <FeedbackButtons incident={result.data} />
      <a
        class="button"
        href={href("/api/v1/evidence", { incident_id: id })}
        download={`incident-${id}.bundle`}
        onClick={openWithToken}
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
  const plans = useQuery(
    `plans of ${incident.id}`,
    async (signal) =>
      (await remediation.listRemediations({ incidentId: incident.id, pageSize: 20 }, { signal })).remediations,
    { refreshOn: ChangeKind.REMEDIATION },
  );
  return (
    <>
      <Summary incident={incident} planId={plans.data?.find((p) => p.state === RemediationState.PROPOSED)?.id} />
      <Reasoning incident={incident} />
      <Timeline incident={incident} />
      <QueryView query={plans} rows={3}>
        {(rows) => rows.map((p) => <Plan key={p.id} id={p.id} />)}
      </QueryView>
    </>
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
