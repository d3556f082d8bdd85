// The dialogs that confirm or correct the cause of an incident.

import { diagnosis } from "../../api";
import { CommentDialog, CommentFields, type SignedComment, submittedComment } from "../../components/comment-button";
import { allowsUnknown, EntityPicker } from "../../components/entity-picker";
import { FormDialog, formText } from "../../components/form-dialog";
import { TextField } from "../../components/text-field";
import { useDraft } from "../../draft";
import { type Cause, CauseKind, type Feedback, type Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { Fact } from "../../gen/triflow/diagnosis/v1/diff_pb";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import { notifyChange } from "../../live";
import { causeLabels } from "../../model/labels";

const effect = "Feedback is used to rank the causes of later incidents.";

export function ConfirmDialog({
  id,
  cause,
  title,
  onClose,
}: {
  id: string;
  cause: Cause;
  title: string;
  onClose: () => void;
}) {
  const submit = async (signed: SignedComment) => {
    await diagnosis.submitFeedback({ id, service: cause.serviceId, faultType: cause.faultType, ...signed });
    notifyChange(ChangeKind.INCIDENT, id);
  };

  return (
    <CommentDialog title="Confirm the cause" label="Save" onSubmit={submit} onClose={onClose}>
      <strong class="name">{title}.</strong> {effect}
    </CommentDialog>
  );
}

/** Corrects the cause. An earlier correction fills in the form. */
export function CorrectDialog({ incident, onClose }: { incident: Incident; onClose: () => void }) {
  const { id, feedback, difference } = incident;

  const submit = async (form: FormData) => {
    const type = form.has("type") ? { faultType: formText(form, "type") } : { kind: Number(formText(form, "kind")) };
    const service = formText(form, "service");

    await diagnosis.submitFeedback({
      id,
      service,
      ...type,
      ...tieOf(form),
      ...submittedComment(form),
      allowUnknown: allowsUnknown(form),
    });
    notifyChange(ChangeKind.INCIDENT, id);
  };

  return (
    <FormDialog title="Correct the cause" label="Save" onSubmit={submit} onClose={onClose}>
      <CauseFields facts={difference?.facts ?? []} earlier={feedback?.confirmed ? undefined : feedback} />
      <CommentFields defaultValue={feedback?.comment} />
      <p class="muted">{effect}</p>
    </FormDialog>
  );
}

const faultTypes = Object.entries(causeLabels)
  .filter(([kind]) => Number(kind) !== CauseKind.UNSPECIFIED)
  .sort((a, b) => a[1].localeCompare(b[1]));

/** The optional fields of a correction. Empty ones are omitted, so that the server applies its defaults. */
function tieOf(form: FormData) {
  const [key, dependent] = [formText(form, "fact"), formText(form, "dependent")];
  return { ...(key && { factKeys: [key] }), ...(dependent && { dependent }) };
}

function CauseFields({ facts, earlier }: { facts: Fact[]; earlier: Feedback | undefined }) {
  const [kind, setKind] = useDraft("kind", earlier?.kind ?? CauseKind.UNKNOWN);
  const choices = facts.filter((fact) => fact.key);

  return (
    <>
      <EntityPicker
        required
        confirmsUnknown
        defaultValue={earlier?.serviceId}
        placeholder="Service or dependency at fault"
      />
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
        <TextField label="Name in the knowledge base" name="type" defaultValue={earlier?.faultType} required />
      )}
      {choices.length > 0 && (
        <label class="field">
          Later incidents with this fact have this cause
          <select name="fact" class="feedback-fact">
            {choices.map(({ key, text }) => (
              <option key={key} value={key} selected={key === earlier?.facts[0]?.key}>
                {text}
              </option>
            ))}
          </select>
        </label>
      )}
      <EntityPicker
        label="Used without spans by (optional)"
        name="dependent"
        defaultValue={earlier?.dependency?.from}
        placeholder="The affected service"
      />
    </>
  );
}
