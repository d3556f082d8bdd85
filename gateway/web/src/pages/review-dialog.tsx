import { useState } from "preact/hooks";
import { remediation } from "../api";
import { ConfirmDialog } from "../components/confirm-dialog";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import type { Remediation } from "../gen/triflow/remediation/v1/remediation_pb";
import { notifyChange } from "../live";
import { actionLabels } from "../model/labels";

/** Confirms approval or rejection. The plan hash binds an approval to the displayed plan. */
export function ReviewDialog({
  action,
  plan,
  onClose,
  onDecided,
}: {
  action: "approve" | "reject";
  plan: Remediation;
  onClose: () => void;
  onDecided: () => void;
}) {
  const [reason, setReason] = useState("");
  const approving = action === "approve";
  const run = async (approver: string) => {
    try {
      if (approving) await remediation.approveRemediation({ id: plan.id, planHash: plan.planHash, approver });
      else await remediation.rejectRemediation({ id: plan.id, approver, reason });
      notifyChange(ChangeKind.REMEDIATION, plan.id);
    } finally {
      onDecided(); // also refresh on failure, which usually means that another user decided first
    }
  };
  return (
    <ConfirmDialog
      title={approving ? "Approve this plan?" : "Reject this plan?"}
      label={approving ? "Approve and run" : "Reject"}
      onConfirm={run}
      onClose={onClose}
    >
      <ul>
        {plan.steps.map((s, i) => (
          <li key={i}>
            <strong>{actionLabels[s.kind][0]}:</strong> {s.dryRun || s.dryRunError}
          </li>
        ))}
      </ul>
      {!approving && (
        <label class="field">
          Reason
          <textarea maxLength={1024} value={reason} onInput={(e) => setReason(e.currentTarget.value)} />
        </label>
      )}
    </ConfirmDialog>
  );
}
