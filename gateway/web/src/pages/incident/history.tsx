import { Section } from "../../components/page";
import type { History as HistoryData, SimilarIncident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { causeLabel, dispositionLabel, incidentDuration } from "../../model/incident";
import { pluralize } from "../../model/labels";
import { formatTimestamp, millis } from "../../model/time";
import { incidentHref } from "./links";

/** The earlier incidents with the same cause, and what was learned from each. */
export function History({ history }: { history: HistoryData }) {
  const { count, incidents } = history;

  return (
    <Section
      title={`Seen ${count === 1 ? "once" : count === 2 ? "twice" : pluralize(count, "time")} before`}
      note={incidents.length < count && `Showing ${incidents.length}`}
    >
      <ul class="history">
        {history.falseAlarm && <li>{history.falseAlarm}</li>}
        {incidents.map((earlier) => (
          <Earlier key={earlier.id} earlier={earlier} />
        ))}
      </ul>
    </Section>
  );
}

function Earlier({ earlier }: { earlier: SimilarIncident }) {
  const { feedback, disposition, fix, notes } = earlier;

  return (
    <li>
      <p>
        <a href={incidentHref(earlier.id)} title={earlier.title}>
          {formatTimestamp(millis(earlier.startTime)).slice(0, 16)}
        </a>{" "}
        <span class="muted">{incidentDuration(earlier)}</span>
      </p>
      {disposition && (
        <p>
          <strong>{dispositionLabel(disposition)}</strong>, marked by {disposition.action?.actor}
          {disposition.action?.comment && `: ${disposition.action.comment}`}
        </p>
      )}
      {feedback && (
        <p>
          <strong>
            {feedback.confirmed ? "Confirmed as" : "Corrected to"} {causeLabel(feedback)}
          </strong>{" "}
          by {feedback.actor}
          {feedback.comment && `: ${feedback.comment}`}
        </p>
      )}
      {fix && (
        <p>
          <strong>{earlier.fixVerified ? "Fixed by:" : "Ended after:"}</strong> {fix}
        </p>
      )}
      {notes.map((note, i) => (
        <p key={i}>
          <strong>{note.actor}:</strong> {note.comment}
        </p>
      ))}
    </li>
  );
}
