import { Fragment } from "preact";
import { CertaintyMeter, Emphasized, SeverityMark, Tags } from "../../components/incident-marks";
import { TimeOfDay } from "../../components/page";
import { type Incident, IncidentState } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { Candidate } from "../../gen/triflow/diagnosis/v1/view_pb";
import { formatLength, incidentBounds, incidentTags } from "../../model/incident";
import { incidentSeverityLabels } from "../../model/labels";
import { formatDay, isSameDay, millis } from "../../model/time";
import { certaintyLabels, impactOf, markOf, rowOf, viewOf } from "../../model/view";
import { incidentHref } from "../incident/links";
import { usePlansAwaitingApproval } from "../remediation/awaiting";
import "./incidents.css";

/** Incidents, one in each line. With a note, the list has a heading. */
export function IncidentList({ label, note, incidents }: { label: string; note?: string; incidents: Incident[] }) {
  const awaiting = new Set(usePlansAwaitingApproval().map((p) => p.incidentId));
  if (incidents.length === 0) return null;

  const now = Date.now();
  const starts = incidents.map((incident) => millis(incident.startTime));

  // A heading names the day if all incidents share it. Otherwise the first row of each earlier day does.
  const hasOneDay = note !== undefined && isSameDay(starts[0]!, starts.at(-1)!);
  const dayOf = (i: number) => (isSameDay(starts[i]!, starts[i - 1] ?? now) ? "" : formatDay(starts[i]!));

  const hasEnvironments = new Set(incidents.map((incident) => incident.environment)).size > 1;

  const tagsOf = (incident: Incident) =>
    [
      hasEnvironments ? incident.environment : "",
      ...incidentTags(incident),
      awaiting.has(incident.id) ? "Awaiting approval" : "",
    ].filter(Boolean);

  return (
    <div class="incident-list">
      {note !== undefined && (
        <div class="incident-list-head">
          <div class="heading">
            <h2>{label}</h2>
            <p>
              {hasOneDay && dayOf(0) && `${dayOf(0)}: `}
              {note}
            </p>
          </div>
          <span aria-hidden="true">Cause</span>
          <span aria-hidden="true">Certainty</span>
          <span aria-hidden="true">Lasted</span>
        </div>
      )}
      <ul aria-label={label}>
        {incidents.map((incident, i) => (
          <li key={incident.id}>
            <IncidentRow incident={incident} day={hasOneDay ? "" : dayOf(i)} tags={tagsOf(incident)} />
          </li>
        ))}
      </ul>
    </div>
  );
}

/** day is empty if the incident started on the same day as the one above it. */
function IncidentRow({ incident, day, tags }: { incident: Incident; day: string; tags: string[] }) {
  const { title, figure, caption, tone } = impactOf(incident);
  const { certainty, candidates } = viewOf(incident);
  const [severityTone, severityLabel] = incidentSeverityLabels[incident.severity];
  const isOpen = incident.state === IncidentState.OPEN;

  return (
    <a
      class={isOpen ? `incident-row is-open is-${severityTone}` : "incident-row"}
      href={incidentHref(incident.id)}
      data-row
    >
      <span class="incident-row-severity" title={severityLabel}>
        <SeverityMark severity={incident.severity} />
        <span class="sr-only">{severityLabel}</span>
      </span>{" "}
      <span class="incident-row-start">
        {day && <b>{day}</b>} <TimeOfDay ms={millis(incident.startTime)} />
      </span>{" "}
      <span class="incident-row-impact" title={title}>
        {figure && <b class={`figure num mark-${markOf(tone)}`}>{figure}</b>} {caption || title}
      </span>{" "}
      <span class="incident-row-cause">
        <span title={candidates.map((c) => `${c.title}\n${c.error}`.trim()).join("\n")}>
          <Causes candidates={candidates} />
        </span>{" "}
        <Tags labels={tags} />
      </span>{" "}
      <span class="incident-row-certainty">
        <CertaintyMeter certainty={certainty} />
        {certaintyLabels[certainty]?.[1]}
      </span>{" "}
      <span class="incident-row-length">{isOpen ? "Open" : formatLength(incidentBounds(incident, Date.now()))}</span>
    </a>
  );
}

/** All suspects, or one candidate with its error or first fact. */
function Causes({ candidates: [first, ...rivals] }: { candidates: Candidate[] }) {
  if (!first) return null;

  return (
    <>
      <Emphasized text={first.title} part={first.entity} />{" "}
      {rivals.map(({ title, entity, entityId }) => (
        <Fragment key={entityId}>
          <span class="muted">or</span> <Emphasized text={title} part={entity} />{" "}
        </Fragment>
      ))}
      {rivals.length === 0 && <Support candidate={first} />}
    </>
  );
}

function Support({ candidate: { error, fact } }: { candidate: Candidate }) {
  if (error) return <code class="incident-row-support">{error}</code>;

  const row = fact && rowOf(fact);
  if (!row?.now) return null;

  return (
    <span class="incident-row-support">
      {row.signal}: {row.now}
      {row.before && `, before ${row.before}`}
    </span>
  );
}
