import type { ComponentChildren } from "preact";
import { RelativeTime, Section, Stat } from "../../components/page";
import { ServiceName } from "../../components/service";
import { Status, StatusIcon } from "../../components/status";
import type { Cause, Feedback, Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import {
  causeHeading,
  causeLabel,
  causeScope,
  changeDetails,
  faultLabel,
  formatOffset,
  incidentDuration,
  rankChanges,
} from "../../model/incident";
import { changeLabels, verdictLabels } from "../../model/labels";
import { formatPercent } from "../../model/number";
import { formatTimestamp, millis } from "../../model/time";
import { IncidentSeverity, IncidentStatus } from "../incidents";
import { ErrorText } from "./evidence";
import { ServiceLinkDuring } from "./links";
import { UserActionNote } from "./state";
import "./incident.css";

/** The first screen of an incident or diagnosis. children are shown below the cause. */
export function Summary({ incident, children }: { incident: Incident; children?: ComponentChildren }) {
  const [cause] = incident.causes;
  return (
    <>
      <Stats incident={incident} />
      {incident.feedback && <FeedbackNote feedback={incident.feedback} />}
      <UserActionNote verb="Acknowledged" action={incident.acknowledgement} />
      <UserActionNote verb="Resolved" action={incident.manualResolution} />
      <Warnings warnings={incident.warnings} />
      <div class="incident-columns">
        <Section title={causeHeading(incident)}>
          {cause ? <RootCause cause={cause} incident={incident} /> : <p class="muted">No cause was identified.</p>}
        </Section>
        <Impact incident={incident} />
      </div>
      {children}
      <div class="incident-columns">
        <NextSteps steps={cause?.nextSteps ?? []} />
        <Changes incident={incident} />
      </div>
    </>
  );
}

function Stats({ incident }: { incident: Incident }) {
  const [cause] = incident.causes;
  const start = millis(incident.startTime);
  return (
    <dl class="stats">
      {incident.id && (
        <>
          <Stat label="State" note={!incident.live && "Replayed history"}>
            <IncidentStatus state={incident.state} />
          </Stat>
          <Stat label="Severity">
            <IncidentSeverity severity={incident.severity} />
          </Stat>
        </>
      )}
      <Stat label="Start" note={formatTimestamp(start).slice(0, 19)}>
        <RelativeTime ms={start} />
      </Stat>
      <Stat label="Duration">{incidentDuration(incident)}</Stat>
      <Stat
        label="Verdict"
        note={cause && `${formatPercent(cause.confidence)} confidence${cause.tied ? ", tied" : ""}`}
      >
        {incident.feedback?.confirmed === false ? "Corrected" : verdictLabels[incident.verdict]}
      </Stat>
    </dl>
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
  const scope = causeScope(cause);
  const ties = incident.causes.slice(1).filter((c) => c.tied);
  return (
    <div class="incident-stack">
      <p class="root-cause">
        <ServiceLinkDuring id={cause.serviceId} incident={incident} />: {faultLabel(cause)}
      </p>
      {scope && <p class="muted">Confined to {scope}</p>}
      <p>{cause.explanation}</p>
      <ErrorText text={cause.errorText} />
      {ties.length > 0 && (
        <p>
          <StatusIcon tone="warn" /> Tied with <strong>{ties.map(causeLabel).join("; ")}</strong>. The evidence does not
          distinguish these causes.
        </p>
      )}
    </div>
  );
}

function Impact({ incident }: { incident: Incident }) {
  return (
    <Section title="Impact">
      <div class="incident-stack">
        <p>{incident.impact?.summary ?? "Affected services:"}</p>
        <ShortList listClass="links" limit={12}>
          {incident.serviceIds.map((id) => (
            <li key={id}>
              <ServiceLinkDuring id={id} incident={incident} />
            </li>
          ))}
        </ShortList>
      </div>
    </Section>
  );
}

function NextSteps({ steps }: { steps: string[] }) {
  return (
    <Section title="Next steps">
      <div class="incident-stack">
        {steps.length === 0 ? (
          <p class="muted">No suggestions.</p>
        ) : (
          <ol class="incident-numbered">
            {steps.map((step) => (
              <li key={step}>{step}</li>
            ))}
          </ol>
        )}
      </div>
    </Section>
  );
}

function Changes({ incident }: { incident: Incident }) {
  return (
    <Section title="Changes">
      {incident.changes.length === 0 && (
        <p class="muted">No deploys, restarts or other changes were recorded near the start.</p>
      )}
      <ShortList listClass="incident-stack" limit={2}>
        {rankChanges(incident).map((c, i) => (
          <li key={i}>
            <p>
              <strong>
                {changeLabels[c.kind]}: <ServiceName id={c.serviceId} />
              </strong>{" "}
              {formatOffset(millis(c.time) - millis(incident.startTime))}{" "}
              {c.implicated && (
                <Status tone="bad" soft>
                  Implicated
                </Status>
              )}
            </p>
            <p>{changeDetails(c)}</p>
            {c.actor && <p class="muted name">Reported by {c.actor}</p>}
            <p class="muted">{c.assessment}</p>
          </li>
        ))}
      </ShortList>
    </Section>
  );
}

/** Collapses the items beyond a limit, so that the summary fits on one screen. */
function ShortList({
  listClass,
  limit,
  children,
}: {
  listClass: string;
  limit: number;
  children: ComponentChildren[];
}) {
  return (
    <div class="incident-stack">
      <ul class={listClass}>{children.slice(0, limit)}</ul>
      {children.length > limit && (
        <details>
          <summary>{children.length - limit} more</summary>
          <ul class={listClass}>{children.slice(limit)}</ul>
        </details>
      )}
    </div>
  );
}
