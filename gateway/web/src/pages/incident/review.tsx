import { useState } from "preact/hooks";
import { diagnosis } from "../../api";
import { useReadOnly } from "../../components/auth";
import { CommentButton } from "../../components/comment-button";
import { FormDialog } from "../../components/form-dialog";
import { RelativeTime, Section } from "../../components/page";
import { QueryView } from "../../components/states";
import { Status } from "../../components/status";
import { type Cause, CauseKind, DispositionKind, type Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { Fact } from "../../gen/triflow/diagnosis/v1/diff_pb";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import { notifyChange } from "../../live";
import { causeLabel, dispositionLabel } from "../../model/incident";
import { causeLabels, incidentSeverityLabels } from "../../model/labels";
import { formatTimestamp, millis } from "../../model/time";
import { useQuery } from "../../query";
import { AddRuleButton } from "../rules";
import { incidentHref } from "./links";
import { ServiceInput } from "./service-input";
import { UserActionNote } from "./state";

/** What users decided about an incident, and what it inherits from an identical one. */
export function ReviewNotes({ incident }: { incident: Incident }) {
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
          {feedback.comment}
          <RemoveFeedback id={id} />
          {feedback.facts.map(({ key, text }) => (
            <span key={key} class="muted feedback-tie">
              Tied to this cause: {text}
            </span>
          ))}
          {feedback.dependency && (
            <span class="muted feedback-tie">
              Recorded: {feedback.dependency.from} depends on {feedback.dependency.to}.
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
          {disposition.action?.comment}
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

  const submit = async () => {
    await diagnosis.deleteFeedback({ id });
    notifyChange(ChangeKind.INCIDENT, id);
  };

  return (
    <>
      <button type="button" class="button is-small" onClick={() => setOpen(true)}>
        Remove feedback
      </button>
      {open && (
        <FormDialog title="Remove the feedback?" label="Remove" onSubmit={submit} onClose={() => setOpen(false)}>
          <p>Later incidents no longer learn from it. A dependency that it has recorded is removed too.</p>
        </FormDialog>
      )}
    </>
  );
}

/** A button that removes the disposition of the incident id while the page shows the incident viewedId. */
function RemoveMark({ id, viewedId, label }: { id: string; viewedId: string; label: string }) {
  if (useReadOnly()) return null;

  const submit = async (comment: string) => {
    await diagnosis.setDisposition({ id, comment });
    notifyChange(ChangeKind.INCIDENT, viewedId);
  };

  return (
    <CommentButton label={label} title="Remove the mark?" small onSubmit={submit}>
      Identical incidents get their full severity again. If the symptoms of the marked incident continue, it reopens.
    </CommentButton>
  );
}

/** The notes of an incident, and the buttons with which users judge it. */
export function Review({ incident }: { incident: Incident }) {
  const readOnly = useReadOnly();
  const { id, notes, disposition } = incident;
  if (readOnly && notes.length === 0) return null;

  const markFalseAlarm = async (comment: string) => {
    await diagnosis.setDisposition({ id, kind: DispositionKind.FALSE_ALARM, comment });
    notifyChange(ChangeKind.INCIDENT, id);
  };

  return (
    <Section title="Review" note="Later incidents with this cause show what you record">
      <div class="incident-stack">
        {notes.map((note, i) => (
          <UserActionNote key={i} verb="Note" action={note} />
        ))}
        {!readOnly && (
          <div class="incident-buttons">
            <NoteButton id={id} />
            <FeedbackButtons incident={incident} />
            {!disposition && (
              <>
                <CommentButton label="False alarm" title="Mark as a false alarm?" small onSubmit={markFalseAlarm}>
                  This resolves the incident. For 30 days, identical incidents are only info and get no plan, unless
                  their harm is greater. You can remove the mark.
                </CommentButton>
                <DuplicateButton id={id} />
              </>
            )}
            <AddRuleButton incident={incident} />
          </div>
        )}
      </div>
    </Section>
  );
}

const field = (form: FormData, name: string) => String(form.get(name) ?? "").trim();

function NoteButton({ id }: { id: string }) {
  const [open, setOpen] = useState(false);

  const submit = async (form: FormData) => {
    await diagnosis.addNote({ id, comment: field(form, "comment") });
    notifyChange(ChangeKind.INCIDENT, id);
  };

  return (
    <>
      <button type="button" class="button is-small" onClick={() => setOpen(true)}>
        Add note
      </button>
      {open && (
        <FormDialog title="Add a note" label="Save" onSubmit={submit} onClose={() => setOpen(false)}>
          <label class="field">
            Note
            <textarea name="comment" required maxLength={1024} />
          </label>
        </FormDialog>
      )}
    </>
  );
}

function DuplicateButton({ id }: { id: string }) {
  const [open, setOpen] = useState(false);

  const submit = async (form: FormData) => {
    const duplicateOf = field(form, "other");
    await diagnosis.setDisposition({
      id,
      kind: DispositionKind.DUPLICATE,
      duplicateOf,
      comment: field(form, "comment"),
    });
    notifyChange(ChangeKind.INCIDENT, id);
  };

  return (
    <>
      <button type="button" class="button is-small" onClick={() => setOpen(true)}>
        Duplicate
      </button>
      {open && (
        <FormDialog title="Mark as a duplicate?" label="Save" onSubmit={submit} onClose={() => setOpen(false)}>
          <p>This resolves the incident. It reopens if its harm grows.</p>
          <OtherIncidentField id={id} />
          <CommentField />
        </FormDialog>
      )}
    </>
  );
}

function OtherIncidentField({ id }: { id: string }) {
  const latest = useQuery("latest incidents", (signal) => diagnosis.listIncidents({ pageSize: 100 }, { signal }));

  return (
    <QueryView query={latest} rows={1}>
      {({ incidents }) => (
        <label class="field">
          Incident that covers the same fault
          <select name="other" required>
            {incidents
              .filter((i) => i.id !== id && i.disposition?.kind !== DispositionKind.DUPLICATE)
              .map((i) => (
                <option key={i.id} value={i.id}>
                  {formatTimestamp(millis(i.startTime)).slice(5, 16)} {i.title}
                </option>
              ))}
          </select>
        </label>
      )}
    </QueryView>
  );
}

function CommentField() {
  return (
    <label class="field">
      Comment (optional)
      <textarea name="comment" maxLength={1024} />
    </label>
  );
}

/** Buttons that confirm or correct the cause. */
function FeedbackButtons({ incident: { id, causes, difference } }: { incident: Incident }) {
  // The dialog keeps the cause that the user saw, even if the diagnosis is revised meanwhile.
  const [dialog, setDialog] = useState<{ confirming?: Cause }>();
  const [first] = causes;
  const cause = dialog?.confirming;

  const submit = async (form: FormData) => {
    const type = form.has("type") ? { faultType: field(form, "type") } : { kind: Number(field(form, "kind")) };

    const actual = cause
      ? { service: cause.serviceId, faultType: cause.faultType }
      : { service: field(form, "service"), ...type, ...tieOf(form) };

    await diagnosis.submitFeedback({ id, ...actual, comment: field(form, "comment") });
    notifyChange(ChangeKind.INCIDENT, id);
  };

  return (
    <>
      {first && (
        <button type="button" class="button is-small" onClick={() => setDialog({ confirming: first })}>
          Confirm cause
        </button>
      )}
      <button type="button" class="button is-small" onClick={() => setDialog({})}>
        Correct cause
      </button>
      {dialog && (
        <FormDialog
          title={cause ? "Confirm the cause" : "Correct the cause"}
          label="Save"
          onSubmit={submit}
          onClose={() => setDialog(undefined)}
        >
          {cause ? <strong>{causeLabel(cause)}</strong> : <CauseFields facts={difference?.facts ?? []} />}
          <CommentField />
          <p class="muted">Feedback is used to rank the causes of later incidents.</p>
        </FormDialog>
      )}
    </>
  );
}

const faultTypes = Object.entries(causeLabels)
  .filter(([kind]) => Number(kind) !== CauseKind.UNSPECIFIED)
  .sort((a, b) => a[1].localeCompare(b[1]));

/** The optional fields of a correction. Empty ones are omitted, so that the server applies its defaults. */
function tieOf(form: FormData) {
  const [key, dependent] = [field(form, "fact"), field(form, "dependent")];
  return { ...(key && { factKeys: [key] }), ...(dependent && { dependent }) };
}

function CauseFields({ facts }: { facts: Fact[] }) {
  const [kind, setKind] = useState(CauseKind.UNKNOWN);
  // The options stay the same while the dialog is open, even if the facts are counted again.
  const [choices] = useState(facts.filter((fact) => fact.key));

  return (
    <>
      <ServiceInput required defaultValue="" placeholder="Service or dependency at fault" />
      <label class="field">
        Fault type
        <select name="kind" value={kind} onChange={(e) => setKind(Number(e.currentTarget.value))}>
          {faultTypes.map(([value, label]) => (
            <option key={value} value={value}>
              {label}
            </option>
          ))}
        </select>
      </label>
      {kind === CauseKind.CUSTOM && (
        <label class="field">
          Name in the knowledge base
          <input name="type" required />
        </label>
      )}
      {choices.length > 0 && (
        <label class="field">
          Later incidents with this fact have this cause
          <select name="fact" class="feedback-fact">
            {choices.map(({ key, text }) => (
              <option key={key} value={key}>
                {text}
              </option>
            ))}
          </select>
        </label>
      )}
      <label class="field">
        Used without spans by (optional)
        <input name="dependent" placeholder="Name of the harmed service" />
      </label>
    </>
  );
}
