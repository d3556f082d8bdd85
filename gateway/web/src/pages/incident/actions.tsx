import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { diagnosis } from "../../api";
import { useReadOnly } from "../../components/auth";
import { PromptDialog } from "../../components/prompt";
import { type Incident, IncidentState } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { muteScopes } from "../../model/incident";
import { viewOf } from "../../model/view";
import { MuteDialog } from "../mutes";
import { AddRuleDialog } from "../rules";
import { AcknowledgeDialog, DuplicateDialog, FalseAlarmDialog, NoteDialog, ResolveDialog } from "./dialogs";
import { ExportDialog } from "./export";
import { ConfirmDialog, CorrectDialog } from "./feedback";

/** Opens the dialog of an action. It is undefined if the incident or the user's role does not allow the action. */
type Open = (() => void) | undefined;

export interface Actions {
  acknowledge?: Open;
  resolve?: Open;
  mute?: Open;
  note?: Open;
  /** One for each candidate that can be confirmed. */
  confirm: (() => void)[];
  correct?: Open;
  falseAlarm?: Open;
  duplicate?: Open;
  rule?: Open;
  export: Open;
  prompt: Open;
}

/**
 * Returns the actions on an incident, and the open dialog. A dialog keeps the incident that the user saw, even if
 * the diagnosis is revised meanwhile.
 */
export function useActions(incident: Incident): { actions: Actions; dialog: ComponentChildren } {
  const [dialog, setDialog] = useState<ComponentChildren>();
  const readOnly = useReadOnly();
  const { id, state, acknowledgement, mute, disposition, feedback, difference } = incident;

  const onClose = () => setDialog(undefined);
  const open = (content: ComponentChildren) => () => setDialog(content);
  const openIf = (isAllowed: boolean, content: ComponentChildren) => (isAllowed ? open(content) : undefined);

  const loadPrompt = (signal: AbortSignal) => diagnosis.getPrompt({ incidentId: id }, { signal });

  const prompt = (
    <PromptDialog label="Copy for an assistant" queryKey={`prompt ${id}`} load={loadPrompt} onClose={onClose} />
  );

  const reading: Actions = {
    confirm: [],
    export: open(<ExportDialog id={id} onClose={onClose} />),
    prompt: openIf(Boolean(difference?.facts.length), prompt),
  };

  if (readOnly) return { actions: reading, dialog };

  const isOpen = state === IncidentState.OPEN;

  // Without feedback, the candidates are the first causes. A confirmation needs the ID of the cause, not an alias.
  const { candidates } = viewOf(incident);
  const causes = feedback ? [] : incident.causes.slice(0, candidates.length);

  const actions: Actions = {
    ...reading,
    acknowledge: openIf(isOpen && !acknowledgement, <AcknowledgeDialog id={id} onClose={onClose} />),
    resolve: openIf(isOpen, <ResolveDialog id={id} onClose={onClose} />),
    mute: openIf(!(isOpen && mute), <MuteDialog scopes={muteScopes(incident)} onClose={onClose} />),
    note: open(<NoteDialog id={id} onClose={onClose} />),
    confirm: causes.map((cause, i) =>
      open(<ConfirmDialog id={id} cause={cause} title={candidates[i]!.title} onClose={onClose} />),
    ),
    correct: open(<CorrectDialog incident={incident} onClose={onClose} />),
    falseAlarm: openIf(!disposition, <FalseAlarmDialog id={id} onClose={onClose} />),
    duplicate: openIf(!disposition, <DuplicateDialog id={id} onClose={onClose} />),
    rule: open(<AddRuleDialog incident={incident} onClose={onClose} />),
  };

  return { actions, dialog };
}
