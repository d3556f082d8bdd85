import { useState } from "preact/hooks";
import { remediation } from "../api";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import type { Remediation } from "../gen/triflow/remediation/v1/remediation_pb";
import { announce } from "../live";
import { actionWords } from "../model/words";
import { Sign } from "../parts/sign";

/** Confirms approval or rejection. The plan hash binds an approval to the displayed plan. */
export function Decide({
  what,
  plan,
  onClose,
  onDecided,
}: {
  what: "approve" | "reject";
  plan: Remediation;
  onClose: () => void;
  onDecided: () => void;
}) {
  const [reason, setReason] = useState("");
  const approving = what === "approve";
  const run = async (approver: string) => {
    try {
      if (approving) await remediation.approveRemediation({ id: plan.id, planHash: plan.planHash, approver });
      else await remediation.rejectRemediation({ id: plan.id, approver, reason });
      announce(ChangeKind.REMEDIATION, plan.id);
    } finally {
      onDecided(); // also refresh on failure, which usually means that another user decided first
    }
  };
  return (
    <Sign
      title={approving ? "Approve this plan?" : "Reject this plan?"}
      label={approving ? "Approve and run" : "Reject"}
      run={run}
      onClose={onClose}
    >
      <ul>
        {plan.steps.map((s, i) => (
          <li key={i}>
            <strong>{actionWords[s.kind][0]}:</strong> {s.dryRun || s.dryRunError}
          </li>
        ))}
      </ul>
      {!approving && (
        <label class="field">
          Reason
          <textarea maxLength={1024} value={reason} onInput={(e) => setReason(e.currentTarget.value)} />
        </label>
      )}
    </Sign>
  );
}
