import type { History as HistoryData, SimilarIncident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { causeLabel, dispositionLabel, formatLength } from "../../model/incident";
import { formatDay, formatTime, millis } from "../../model/time";
import { incidentHref } from "./links";
import { Part } from "./part";

const timesLabels: Record<number, string> = { 1: "once", 2: "twice" };

/** The earlier incidents with the same cause, and what was learned from each. */
export function History({ history }: { history: HistoryData }) {
  const { count, incidents } = history;

  return (
    <Part title={`Seen ${timesLabels[count] ?? `${count} times`} before`}>
      {history.falseAlarm && <p>{history.falseAlarm}</p>}
      <ul class="incident-events">
        {incidents.map((earlier) => (
          <Earlier key={earlier.id} earlier={earlier} />
        ))}
      </ul>
    </Part>
  );
}

function Earlier({ earlier }: { earlier: SimilarIncident }) {
  const { feedback, disposition, fix, notes } = earlier;
  const start = millis(earlier.startTime);

  return (
    <li>
      <a class="text-action" href={incidentHref(earlier.id)} title={earlier.title}>
        {formatDay(start)}, {formatTime(start).slice(0, 5)}
      </a>{" "}
      <div>
        <p class="muted">
          {earlier.endTime ? `Lasted ${formatLength({ from: start, to: millis(earlier.endTime) })}` : "Open"}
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
          <p key={i} class="user-text">
            <strong>{note.actor}:</strong> {note.comment}
          </p>
        ))}
      </div>
    </li>
  );
}
