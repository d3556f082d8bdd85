import type { ComponentChildren } from "preact";
import { RelativeTime, Section } from "../../components/page";
import { Status, StatusIcon } from "../../components/status";
import type { Cause, Feedback, Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import {
  causeHeading,
  causeLabel,
  causeSummary,
  incidentDuration,
  isDoubtful,
  rankChanges,
} from "../../model/incident";
import { verdictLabels } from "../../model/labels";
import { formatPercent } from "../../model/number";
import { formatTimestamp, millis } from "../../model/time";
import { IncidentSeverity, IncidentStatus } from "../incidents";
import { MuteNote } from "../mutes";
import { ChangeLine } from "./changes";
import { ErrorText, EvidenceLinks } from "./evidence";
import { FeedbackButtons } from "./feedback";
import { Impact } from "./impact";
import { AffectedServices, PropagationPath } from "./propagation";
import { UserActionNote } from "./state";
import "./incident.css";

/** The first screen of an incident or diagnosis. children are the action, which is next to the cause. */
export function Summary({ incident, children }: { incident: Incident; children: ComponentChildren }) {
  const [cause] = incident.causes;

  return (
    <>
      <div class="incident-stack">
        <Facts incident={incident} />
        {incident.feedback && <FeedbackNote feedback={incident.feedback} />}
        <UserActionNote verb="Acknowledged" action={incident.acknowledgement} />
        <UserActionNote verb="Resolved" action={incident.manualResolution} />
        <MuteNote incident={incident} />
        <Warnings warnings={incident.warnings} />
      </div>
      <Impact incident={incident} />
      <div class="incident-columns">
        <Section title={causeHeading(incident)} actions={incident.id && <FeedbackButtons incident={incident} />}>
          <div class="incident-stack is-loose">
            {cause ? <RootCause cause={cause} incident={incident} /> : <NoCause incident={incident} />}
            <AffectedServices incident={incident} />
          </div>
        </Section>
        <div class="incident-action">{children}</div>
      </div>
    </>
  );
}

function Facts({ incident }: { incident: Incident }) {
  const [cause] = incident.causes;
  const start = millis(incident.startTime);
  const verdict = cause && `${verdictLabels[incident.verdict]}, ${formatPercent(cause.confidence)} confidence`;

  return (
    <p class="incident-facts">
      {incident.id && <IncidentStatus state={incident.state} />}
      {incident.id && <IncidentSeverity severity={incident.severity} />}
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

function FeedbackNote({ feedback }: { feedback: Feedback }) {
  return (
    <p class="state-line name" role="status">
      <Status tone={feedback.confirmed ? "good" : "warn"} soft>
        {`${feedback.confirmed ? "Confirmed" : "Corrected"} by ${feedback.actor}`}
      </Status>
      <strong>{causeLabel(feedback)}</strong>
      {feedback.comment}
    </p>
  );
}

/** Lists the evidence that was unavailable or truncated. */
export function Warnings({ warnings }: { warnings: string[] }) {
  return warnings.map((text) => (
    <p key={text}>
      <StatusIcon tone="warn" /> {text}
    </p>
  ));
}

function RootCause({ cause, incident }: { cause: Cause; incident: Incident }) {
  const ties = incident.causes.slice(1).filter((c) => c.tied);
  const change = rankChanges(incident).find((c) => c.implicated);
  const summary = causeSummary(cause);
  const trace = [...cause.evidence, ...cause.whyChain.map((step) => step.evidence)].find((e) => e?.trace)?.trace;

  return (
    <>
      <PropagationPath cause={cause} incident={incident} />
      {summary && <p>{summary}</p>}
      {cause.cohort && (
        <p class="name">
          <strong>Affected requests:</strong> {cause.cohort.statement}
        </p>
      )}
      {ties.length > 0 && (
        <p>
          <StatusIcon tone="warn" /> Tied with <strong>{ties.map(causeLabel).join("; ")}</strong>. The evidence does not
          distinguish these causes.
        </p>
      )}
      <ErrorText text={cause.errorText} />
      {change && <ChangeLine change={change} incident={incident} />}
      <EvidenceLinks evidence={{ trace }} incident={incident} />
    </>
  );
}

function NoCause({ incident }: { incident: Incident }) {
  return (
    <p>
      {incident.telemetryLost
        ? "Without telemetry, the state of these services is unknown."
        : "The evidence does not point to any service or dependency."}
    </p>
  );
}

/** The checks and mitigations for the first cause. */
export function NextSteps({ incident }: { incident: Incident }) {
  const steps = incident.causes[0]?.nextSteps ?? [];
  if (steps.length === 0) return null;

  return (
    <ol class="incident-numbered">
      {steps.map((step) => (
        <li key={step}>{step}</li>
      ))}
    </ol>
  );
}
