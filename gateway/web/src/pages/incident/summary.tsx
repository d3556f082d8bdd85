import type { ComponentChildren } from "preact";
import { StoredFacts } from "../../components/facts";
import { RelativeTime, Section } from "../../components/page";
import { Status, Warnings } from "../../components/status";
import { type Incident, Verdict } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { harmSummary, incidentDuration, incidentPlace, isDoubtful, nextSteps } from "../../model/incident";
import { availableView } from "../../model/investigation";
import { verdictLabels } from "../../model/labels";
import { formatTimestamp, millis } from "../../model/time";
import { IncidentSeverity, IncidentStatus } from "../incidents";
import { MuteNote } from "../mutes";
import { UnroutedNote } from "../remediation/receivers";
import { Answers } from "./answers";
import { viewHref, viewLabels } from "./links";
import { ReviewNotes } from "./review";
import { UserActionNote } from "./state";
import { useTelemetry } from "./telemetry";
import "./incident.css";

/**
 * The first screen of an incident or diagnosis. The action is next to the answers, and precedes them on a
 * narrow screen. children follow the action, or the answers.
 */
export function Summary({
  incident,
  action,
  children,
}: {
  incident: Incident;
  action: ComponentChildren;
  children?: ComponentChildren;
}) {
  const reasons = `${incident.importanceReason} ${incident.teamReason}`.trim();

  return (
    <>
      <div class="incident-stack">
        <StatusLine incident={incident} />
        <p class="incident-lead" aria-hidden="true">
          {harmSummary(incident)}
        </p>
        {reasons && <p class="muted name">{reasons}</p>}
        {incident.live && <UnroutedNote id={incident.id} />}
        <ReviewNotes incident={incident} />
        <UserActionNote verb="Acknowledged" action={incident.acknowledgement} />
        <UserActionNote verb="Resolved" action={incident.manualResolution} />
        <MuteNote incident={incident} />
        <Warnings warnings={incident.warnings} />
      </div>
      <div class="incident-columns">
        <div class="incident-action">{action}</div>
        <div class="incident-findings">
          {incident.difference && (
            <Section title="Facts">
              <StoredFacts difference={incident.difference} />
            </Section>
          )}
          <Answers incident={incident} />
        </div>
        <div class="incident-memory">{children}</div>
      </div>
    </>
  );
}

function StatusLine({ incident }: { incident: Incident }) {
  const [cause] = incident.causes;
  const start = millis(incident.startTime);
  const place = incidentPlace(incident);

  // Users can confirm a cause too.
  const label = incident.verdict === Verdict.CONFIRMED ? "Confirmed by evidence" : verdictLabels[incident.verdict];
  const verdict = cause && label;

  return (
    <p class="incident-facts">
      {incident.id && <IncidentStatus incident={incident} />}
      {incident.id && <IncidentSeverity severity={incident.severity} />}
      {place && <strong>{place}</strong>}
      {incident.team && <strong class="name">Team {incident.team}</strong>}
      {verdict && incident.feedback?.confirmed !== false && (
        <Status tone={isDoubtful(incident) ? "warn" : "off"} soft>
          {verdict}
        </Status>
      )}
      {incident.id ? (
        <span class="muted">
          Started {formatTimestamp(start).slice(0, 19)} (<RelativeTime ms={start} />)
          {incident.endTime && ` and lasted ${incidentDuration(incident)}`}
          {!incident.live && " · Historical"}
        </span>
      ) : (
        <span class="muted">
          Analyzed {incidentDuration(incident)} from {formatTimestamp(start).slice(0, 19)}
        </span>
      )}
    </p>
  );
}

/** The checks and mitigations for the cause, each with a link to the data that it needs. */
export function NextSteps({ incident }: { incident: Incident }) {
  const telemetry = useTelemetry(incident);
  const steps = nextSteps(incident).map(({ text, view }) => ({ text, view: availableView(view, telemetry) }));
  if (steps.length === 0) return null;

  return (
    <ol class="incident-numbered">
      {steps.map(({ text, view }) => (
        <li key={text}>
          {text}{" "}
          <a class="step-link" href={viewHref(incident, view)}>
            {viewLabels[view] ?? viewLabels.service}
          </a>
        </li>
      ))}
    </ol>
  );
}
