import { useState } from "preact/hooks";
import { diagnosis } from "../../api";
import { useReadOnly } from "../../components/auth";
import { FormDialog } from "../../components/form-dialog";
import { type Cause, CauseKind, type Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import { notifyChange } from "../../live";
import { causeLabel } from "../../model/incident";
import { causeLabels } from "../../model/labels";
import { ServiceInput } from "./service-input";

/** Buttons that confirm or correct the cause. */
export function FeedbackButtons({
  incident: {
    id,
    causes: [first],
  },
}: {
  incident: Incident;
}) {
  // The dialog keeps the cause that the user saw, even if the diagnosis is revised meanwhile.
  const [dialog, setDialog] = useState<{ confirming?: Cause }>();
  if (useReadOnly()) return null;
  const cause = dialog?.confirming;

  const submit = async (form: FormData) => {
    const field = (name: string) => String(form.get(name) ?? "").trim();

    const actual = cause
      ? { service: cause.serviceId, faultType: cause.faultType }
      : {
          service: field("service"),
          ...(form.has("type") ? { faultType: field("type") } : { kind: Number(field("kind")) }),
        };

    await diagnosis.submitFeedback({ id, ...actual, comment: field("comment") });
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
          {cause ? <strong>{causeLabel(cause)}</strong> : <CauseFields />}
          <label class="field">
            Comment (optional)
            <textarea name="comment" maxLength={1024} />
          </label>
          <p class="muted">Feedback is used to rank the causes of later incidents.</p>
        </FormDialog>
      )}
    </>
  );
}

const faultTypes = Object.entries(causeLabels)
  .filter(([kind]) => Number(kind) !== CauseKind.UNSPECIFIED)
  .sort((a, b) => a[1].localeCompare(b[1]));

function CauseFields() {
  const [kind, setKind] = useState(CauseKind.UNKNOWN);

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
    </>
  );
}
