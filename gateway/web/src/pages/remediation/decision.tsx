import { useState } from "preact/hooks";
import { useReadOnly } from "../../components/auth";
import { Mode, type Remediation, RemediationState } from "../../gen/triflow/remediation/v1/remediation_pb";
import { useKeys } from "../../keys";
import { awaitsApproval, blockingGuards, canOverride, isPending } from "../../model/plan";
import { type Review, ReviewDialog } from "./review-dialog";

/** Returns the sentences that say who has decided on a plan, or why it does not start. */
export function decisionNote(plan: Remediation): string {
  const verb = plan.state === RemediationState.REJECTED ? "Rejected" : "Approved";
  const sentences: string[] = [];

  if (plan.decidedBy) sentences.push(`${verb} by ${plan.decidedBy}.`);
  if (plan.mode === Mode.RECOMMEND) sentences.push("Triflow does not execute recommendations.");
  if (isPending(plan) && blockingGuards(plan).length > 0) sentences.push("Blocked by a guard.");

  return sentences.join(" ");
}

/** The buttons and keys that approve or reject a plan. */
export function DecisionButtons({ plan, class: className }: { plan: Remediation; class: string }) {
  const [review, setReview] = useState<Review>();
  const readOnly = useReadOnly();
  const blocked = blockingGuards(plan).length > 0;
  const canApprove = () => !readOnly && awaitsApproval(plan) && !blocked;
  const approve = () => canApprove() && setReview({ action: "approve", plan });
  const reject = () => !readOnly && isPending(plan) && setReview({ action: "reject", plan });
  useKeys({ a: approve, x: reject });

  return (
    <>
      {!readOnly && isPending(plan) && (
        <div class={className}>
          {awaitsApproval(plan) && (
            <button type="button" class="button is-primary" disabled={blocked} onClick={approve}>
              Approve plan
            </button>
          )}
          {canOverride(plan) && (
            <button type="button" class="button" onClick={() => setReview({ action: "approve", plan })}>
              Override guards
            </button>
          )}
          <button type="button" class="button" onClick={reject}>
            Reject plan
          </button>
        </div>
      )}
      {review && <ReviewDialog {...review} onClose={() => setReview(undefined)} />}
    </>
  );
}
