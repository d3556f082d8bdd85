import { diagnosis, remediation } from "../api";
import { Page, RelativeTime, Section, Stat, TimeOfDay } from "../components/page";
import { ServiceLink } from "../components/service";
import { Empty, QueryView } from "../components/states";
import { Confidence } from "../components/status";
import type { Cause, Incident } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import { causeLabels, pluralize } from "../model/labels";
import { formatDuration, millis } from "../model/time";
import { useQuery } from "../query";
import { AnomalyTable } from "./anomalies";
import { EvidenceList } from "./evidence";
import { IncidentStatus } from "./incidents";
import { Plan } from "./plan";

/** Incident details: ranked causes, evidence, remediation plans and timeline. */
export function IncidentPage({ id }: { id: string }) {
  const result = useQuery(
    `incident ${id}`,
    async (signal) => (await diagnosis.getIncident({ id }, { signal })).incident!,
    { refreshOn: ChangeKind.INCIDENT },
  );
  return (
    <Page title={result.data?.title ?? "Incident"} breadcrumb={{ href: "/incidents", label: "Incidents" }}>
      <QueryView query={result}>{(incident) => <Content incident={incident} />}</QueryView>
    </Page>
  );
}

function Content({ incident }: { incident: Incident }) {
  return (
    <>
      <dl class="stats">
        <Stat label="State">
          <IncidentStatus state={incident.state} />
        </Stat>
        <Stat label="Start" note={<TimeOfDay ms={millis(incident.startTime)} />}>
          <RelativeTime ms={millis(incident.startTime)} />
        </Stat>
        <Stat label="Duration">
          {incident.endTime ? formatDuration(millis(incident.endTime) - millis(incident.startTime)) : "Ongoing"}
        </Stat>
        <Stat label="Affected" note={<ServiceLinks ids={incident.serviceIds} />}>
          {pluralize(incident.serviceIds.length, "service")}
        </Stat>
      </dl>
      <Causes causes={incident.causes} incident={incident} />
      <Plans incident={incident.id} />
      <Section title="Timeline" flush note="Anomalies by start time">
        {incident.anomalies.length === 0 ? (
          <Empty title="No anomalies" />
        ) : (
          <AnomalyTable rows={[...incident.anomalies].sort((a, b) => millis(a.startTime) - millis(b.startTime))} />
        )}
      </Section>
    </>
  );
}

function ServiceLinks({ ids }: { ids: string[] }) {
  return (
    <span class="links">
      {ids.map((id) => (
        <ServiceLink key={id} id={id} />
      ))}
    </span>
  );
}

function Causes({ causes, incident }: { causes: Cause[]; incident: Incident }) {
  const rest = 1 - causes.reduce((sum, c) => sum + c.confidence, 0);
  return (
    <Section title="Causes" note="Ranked by confidence; equal values are ties">
      {causes.length === 0 ? (
        <Empty title="No cause identified">See the anomalies in the timeline below.</Empty>
      ) : (
        <ol class="causes">
          {causes.map((c, i) => (
            <li key={`${c.serviceId} ${c.kind}`} class="cause">
              <div class="cause-head">
                <h3>
                  <ServiceLink id={c.serviceId} />{" "}
                  <span title={causeLabels[c.kind][1]}>{causeLabels[c.kind][0].toLowerCase()}</span>
                </h3>
                <Confidence value={c.confidence} />
              </div>
              <p>{c.explanation}</p>
              {c.evidence.length > 0 && (
                <details open={i === 0}>
                  <summary>{pluralize(c.evidence.length, "piece", "pieces")} of evidence</summary>
                  <EvidenceList evidence={c.evidence} incident={incident} />
                </details>
              )}
            </li>
          ))}
          {rest > 0.005 && (
            <li class="cause is-rest">
              <div class="cause-head">
                <span class="muted">Other or unknown cause</span>
                <Confidence value={rest} />
              </div>
            </li>
          )}
        </ol>
      )}
    </Section>
  );
}

function Plans({ incident }: { incident: string }) {
  const plans = useQuery(
    `plans of ${incident}`,
    (signal) => remediation.listRemediations({ incidentId: incident, pageSize: 20 }, { signal }),
    { refreshOn: ChangeKind.REMEDIATION },
  );
  return (
    <QueryView query={plans} rows={3}>
      {(data) =>
        data.remediations.length === 0 ? (
          <Section title="Plan">
            <Empty title="No remediation plan">A plan requires a recent symptom and a matching playbook.</Empty>
          </Section>
        ) : (
          data.remediations.map((r) => <Plan key={r.id} id={r.id} />)
        )
      }
    </QueryView>
  );
}
