import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { type Remediation, RemediationState } from "../../gen/triflow/remediation/v1/remediation_pb";
import { isPending, isRunning } from "../../model/plan";
import { PlanSummary } from "../remediation/summary";
import { Step } from "./step";

/** What to do. A plan takes the place of the step, unless it has ended without a recovery or was undone. */
export function Next({
  incident,
  plan,
  noPlanReason,
  onAcknowledge,
}: {
  incident: Incident;
  plan: Remediation | undefined;
  noPlanReason: string;
  onAcknowledge: (() => void) | undefined;
}) {
  const step = <Step incident={incident} noPlanReason={noPlanReason} onAcknowledge={onAcknowledge} />;

  // The step already says why the plan was refused.
  const isExplained = plan?.state === RemediationState.REFUSED && incident.view?.step?.command && noPlanReason;
  if (!plan || isExplained) return step;

  const wasUndone = incident.changes.some((c) => c.undoneRevertTime);
  const hasFixed = plan.state === RemediationState.RECOVERED && !wasUndone;
  const replacesStep = isPending(plan) || isRunning(plan) || hasFixed;

  // The key closes the approval dialog of a plan that is replaced.
  return (
    <>
      {!replacesStep && step}
      <PlanSummary key={plan.id} listed={plan} />
    </>
  );
}
