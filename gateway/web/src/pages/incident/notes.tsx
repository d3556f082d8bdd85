import { useState } from "preact/hooks";
import { diagnosis } from "../../api";
import { useReadOnly } from "../../components/auth";
import { CommentButton, type SignedComment } from "../../components/comment-button";
import { ConfirmDialog } from "../../components/confirm-dialog";
import { RelativeTime } from "../../components/page";
import { Status, Warnings } from "../../components/status";
import type { Incident, UserAction } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import { notifyChange } from "../../live";
import { causeLabel, dispositionLabel } from "../../model/incident";
import { incidentSeverityLabels } from "../../model/labels";
import { serviceLabel } from "../../model/service";
import { millis } from "../../model/time";
import { MuteNote } from "../mutes";
import { DeliveryNote } from "../remediation/receivers";
import { incidentHref } from "./links";

/** What a reader must know before acting: who handles the incident, what holds its messages, and missing data. */
export function Notes({ incident }: { incident: Incident }) {
  return (
    <>
      <UserActionNote verb="Acknowledged" action={incident.acknowledgement} />
      <UserActionNote verb="Resolved" action={incident.manualResolution} />
      <ReviewNotes incident={incident} />
      <MuteNote incident={incident} />
      {incident.live && <DeliveryNote id={incident.id} />}
      <Warnings warnings={incident.warnings} />
    </>
  );
}

/** What users decided about an incident, and what it inherits from an identical one. */
function ReviewNotes({ incident }: { incident: Incident }) {
  const { id, feedback, disposition, downgrade } = incident;

  return (
    <>
      {feedback && (
        <div class="state-line name" role="status">
          <Status tone={feedback.confirmed ? "good" : "warn"} soft>
            {`${feedback.confirmed ? "Confirmed" : "Corrected"} by ${feedback.actor}`}
          </Status>
          <strong>{causeLabel(feedback)}</strong>
          {feedback.withoutTelemetry && <span class="muted">sent no telemetry</span>}
          {feedback.comment && <span class="user-text">{feedback.comment}</span>}
          <RemoveFeedback id={id} />
          {feedback.facts.map(({ key, text }) => (
            <span key={key} class="muted feedback-tie">
              Tied to this cause: {text}
            </span>
          ))}
          {feedback.dependency && (
            <span class="muted feedback-tie">
              Recorded: {serviceLabel(feedback.dependency.from)} depends on {serviceLabel(feedback.dependency.to)}.
            </span>
          )}
        </div>
      )}
      {disposition && (
        <div class="state-line name" role="status">
          <Status tone="off" soft>
            {`${dispositionLabel(disposition)}, marked by ${disposition.action?.actor}`}
          </Status>
          {disposition.duplicateOf && <a href={incidentHref(disposition.duplicateOf)}>Open the other incident</a>}
          {disposition.action?.comment && <span class="user-text">{disposition.action.comment}</span>}
          <RemoveMark id={id} viewedId={id} label="Remove mark" />
        </div>
      )}
      {incident.reopenReason && (
        <p class="state-line name" role="status">
          <Status tone="warn" soft>
            Reopened
          </Status>
          {incident.reopenReason}
        </p>
      )}
      {downgrade && (
        <div class="state-line name" role="status">
          <Status tone="warn" soft>
            {`Lowered from ${incidentSeverityLabels[downgrade.originalSeverity][1]}`}
          </Status>
          <span>
            {downgrade.action?.actor} marked <a href={incidentHref(downgrade.falseAlarmId)}>an identical incident</a> as
            a false alarm <RelativeTime ms={millis(downgrade.action?.time)} />
            {downgrade.action?.comment ? `: ${downgrade.action.comment}` : "."}
          </span>
          <RemoveMark id={downgrade.falseAlarmId} viewedId={id} label="Restore severity" />
        </div>
      )}
    </>
  );
}

function RemoveFeedback({ id }: { id: string }) {
  const [open, setOpen] = useState(false);
  if (useReadOnly()) return null;

  const submit = async (author: string) => {
    await diagnosis.deleteFeedback({ id, author });
    notifyChange(ChangeKind.INCIDENT, id);
  };

  return (
    <>
      <button type="button" class="button is-small" onClick={() => setOpen(true)}>
        Remove feedback
      </button>
      {open && (
        <ConfirmDialog title="Remove the feedback?" label="Remove" onConfirm={submit} onClose={() => setOpen(false)}>
          <p>Later incidents no longer learn from it. A dependency that it has recorded is removed too.</p>
        </ConfirmDialog>
      )}
    </>
  );
}

/** A button that removes the disposition of the incident id while the page shows the incident viewedId. */
function RemoveMark({ id, viewedId, label }: { id: string; viewedId: string; label: string }) {
  if (useReadOnly()) return null;

  const submit = async (signed: SignedComment) => {
    await diagnosis.setDisposition({ id, ...signed });
    notifyChange(ChangeKind.INCIDENT, viewedId);
  };

  return (
    <CommentButton label={label} title="Remove the mark?" small onSubmit={submit}>
      Identical incidents get their full severity again. If the symptoms of the marked incident continue, it reopens.
    </CommentButton>
  );
}

/** The user, time and comment of an acknowledgement or a manual resolution. */
function UserActionNote({ verb, action }: { verb: string; action: UserAction | undefined }) {
  if (!action) return null;

  return (
    <p class="user-text" role="status">
      <strong>
        {verb} by {action.actor}
      </strong>{" "}
      <RelativeTime ms={millis(action.time)} />
      {action.comment && `: ${action.comment}`}
    </p>
  );
}
