import { useState } from "preact/hooks";
import { TimeOfDay } from "../../components/page";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { activityOf } from "../../model/activity";
import { pluralize } from "../../model/labels";
import { Part } from "./part";

/** The number of entries that are shown at first. */
const leadingEntries = 8;

/** The events, messages and notes of an incident, latest first. */
export function Activity({ incident, onAddNote }: { incident: Incident; onAddNote: (() => void) | undefined }) {
  const [expanded, setExpanded] = useState(false);
  const all = activityOf(incident);
  const leading = all.filter((entry) => !entry.isMinor).slice(0, leadingEntries);
  if (all.length === 0 && !onAddNote) return null;

  const addNote = onAddNote && (
    <button type="button" class="text-action" onClick={onAddNote}>
      Add a note
    </button>
  );

  return (
    <Part title="Activity" action={addNote}>
      <ol class="incident-events">
        {(expanded ? all : leading).map(({ time, text, message }) => (
          <li key={`${time} ${text}`}>
            <TimeOfDay ms={time} />{" "}
            {message ? (
              <details>
                <summary>{text}</summary>
                <p class="message-text">{message}</p>
              </details>
            ) : (
              <span class="user-text">{text}</span>
            )}
          </li>
        ))}
      </ol>
      {all.length > leading.length && (
        <button type="button" class="text-action" aria-expanded={expanded} onClick={() => setExpanded(!expanded)}>
          {expanded ? "Show fewer events" : `Show ${pluralize(all.length - leading.length, "more event")}`}
        </button>
      )}
    </Part>
  );
}
