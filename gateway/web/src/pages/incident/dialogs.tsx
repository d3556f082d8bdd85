// The dialogs that change the state of an incident or add a note to it.

import { diagnosis } from "../../api";
import { AuthorField } from "../../components/auth";
import { CommentDialog, CommentFields, type SignedComment, submittedComment } from "../../components/comment-button";
import { FormDialog, formText } from "../../components/form-dialog";
import { QueryView } from "../../components/states";
import { TextField } from "../../components/text-field";
import { DispositionKind } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import { notifyChange } from "../../live";
import { formatTimestamp, millis } from "../../model/time";
import { impactOf } from "../../model/view";
import { useQuery } from "../../query";

interface Props {
  /** The ID of the incident. */
  id: string;
  onClose: () => void;
}

export function AcknowledgeDialog({ id, onClose }: Props) {
  const submit = async (signed: SignedComment) => {
    await diagnosis.acknowledgeIncident({ id, ...signed });
    notifyChange(ChangeKind.INCIDENT, id);
  };

  return (
    <CommentDialog title="Acknowledge this incident?" label="Acknowledge" onSubmit={submit} onClose={onClose}>
      Other users will see that you are handling it. The incident stays open.
    </CommentDialog>
  );
}

export function ResolveDialog({ id, onClose }: Props) {
  const submit = async (signed: SignedComment) => {
    await diagnosis.resolveIncident({ id, ...signed });
    notifyChange(ChangeKind.INCIDENT, id);
  };

  return (
    <CommentDialog title="Resolve this incident?" label="Resolve" onSubmit={submit} onClose={onClose}>
      Continuing symptoms will not reopen it, and plans that have not started become void.
    </CommentDialog>
  );
}

export function FalseAlarmDialog({ id, onClose }: Props) {
  const submit = async (signed: SignedComment) => {
    await diagnosis.setDisposition({ id, kind: DispositionKind.FALSE_ALARM, ...signed });
    notifyChange(ChangeKind.INCIDENT, id);
  };

  return (
    <CommentDialog title="Mark as a false alarm?" label="Save" onSubmit={submit} onClose={onClose}>
      This resolves the incident. For 30 days, identical incidents are only info and get no plan, unless their impact is
      greater. You can remove the mark.
    </CommentDialog>
  );
}

export function NoteDialog({ id, onClose }: Props) {
  const submit = async (form: FormData) => {
    await diagnosis.addNote({ id, ...submittedComment(form) });
    notifyChange(ChangeKind.INCIDENT, id);
  };

  return (
    <FormDialog title="Add a note" label="Save" onSubmit={submit} onClose={onClose}>
      <TextField label="Note" name="comment" required multiline maxBytes={4096} />
      <AuthorField />
      <p class="muted">Later incidents with this cause show the note.</p>
    </FormDialog>
  );
}

export function DuplicateDialog({ id, onClose }: Props) {
  const submit = async (form: FormData) => {
    await diagnosis.setDisposition({
      id,
      kind: DispositionKind.DUPLICATE,
      duplicateOf: formText(form, "other"),
      ...submittedComment(form),
    });
    notifyChange(ChangeKind.INCIDENT, id);
  };

  return (
    <FormDialog title="Mark as a duplicate?" label="Save" onSubmit={submit} onClose={onClose}>
      <p>This resolves the incident. It reopens if its impact grows.</p>
      <OtherIncidentField id={id} />
      <CommentFields />
    </FormDialog>
  );
}

function OtherIncidentField({ id }: { id: string }) {
  const latest = useQuery("latest incidents", (signal) => diagnosis.listIncidents({ pageSize: 100 }, { signal }));

  return (
    <QueryView query={latest} rows={1}>
      {({ incidents, nextPageToken }) => (
        <label class="field">
          Incident that covers the same fault{nextPageToken && `, among the latest ${incidents.length}`}
          <select name="other" required>
            {incidents
              .filter((i) => i.id !== id && i.disposition?.kind !== DispositionKind.DUPLICATE)
              .map((i) => (
                <option key={i.id} value={i.id}>
                  {formatTimestamp(millis(i.startTime)).slice(5, 16)} {impactOf(i).title}
                </option>
              ))}
          </select>
        </label>
      )}
    </QueryView>
  );
}
