// Selection and display text of remediation plans.

import { Recovery } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import {
  type BlastRadius,
  type GuardResult,
  Mode,
  type Remediation,
  RemediationState,
  StepState,
} from "../gen/triflow/remediation/v1/remediation_pb";
import { pluralize, type Tone } from "./labels";
import { formatPercent } from "./number";

type PlanState = Pick<Remediation, "state" | "mode">;

const stateLabels: Record<RemediationState, [Tone, string]> = {
  [RemediationState.UNSPECIFIED]: ["off", "Unknown"],
  [RemediationState.PLANNED]: ["busy", "Planned"],
  [RemediationState.APPROVED]: ["busy", "Approved"],
  [RemediationState.EXECUTING]: ["busy", "Executing"],
  [RemediationState.VERIFYING]: ["busy", "Verifying"],
  [RemediationState.UNDOING]: ["busy", "Undoing"],
  [RemediationState.RECOVERED]: ["good", "Recovered"],
  [RemediationState.COMPLETED]: ["off", "Completed"],
  [RemediationState.NOT_RECOVERED]: ["bad", "Not recovered"],
  [RemediationState.INCONCLUSIVE]: ["warn", "Inconclusive"],
  [RemediationState.FAILED]: ["bad", "Failed"],
  [RemediationState.REFUSED]: ["warn", "Refused"],
  [RemediationState.REJECTED]: ["off", "Rejected"],
  [RemediationState.EXPIRED]: ["off", "Expired"],
  [RemediationState.VOID]: ["off", "Void"],
};

export const stepLabels: Record<StepState, [Tone, string]> = {
  [StepState.UNSPECIFIED]: ["off", "Not started"],
  [StepState.PENDING]: ["off", "Not started"],
  [StepState.STARTED]: ["busy", "Started"],
  [StepState.APPLIED]: ["good", "Applied"],
  [StepState.FAILED]: ["bad", "Failed"],
  [StepState.UNDONE]: ["off", "Undone"],
  [StepState.UNDO_FAILED]: ["bad", "Undo failed"],
};

export const recoveryLabels: Record<Recovery, [Tone, string]> = {
  [Recovery.UNSPECIFIED]: ["off", "Not checked"],
  [Recovery.RECOVERED]: ["good", "Normal"],
  [Recovery.NOT_RECOVERED]: ["bad", "Abnormal"],
  [Recovery.UNKNOWN]: ["off", "Unknown"],
};

export const modeLabels: Record<Mode, string> = {
  [Mode.UNSPECIFIED]: "Unknown",
  [Mode.RECOMMEND]: "Recommend",
  [Mode.APPROVAL]: "Require approval",
  [Mode.AUTOMATIC]: "Automatic",
};

export function awaitsApproval({ state, mode }: PlanState): boolean {
  return state === RemediationState.PLANNED && mode === Mode.APPROVAL;
}

/** Reports whether a plan has neither started nor ended. */
export function isPending({ state }: PlanState): boolean {
  return state === RemediationState.PLANNED || state === RemediationState.APPROVED;
}

/** Returns the guards that fail and are not overridden. */
export function blockingGuards(plan: Remediation): GuardResult[] {
  return plan.guards.filter((g) => !g.passed && !plan.overriddenGuards.includes(g.name));
}

/** Reports whether a plan is blocked, and an approver can start it by overriding guards. */
export function canOverride(plan: Remediation): boolean {
  const blocking = blockingGuards(plan);
  const approvable = plan.state === RemediationState.PLANNED && plan.mode !== Mode.RECOMMEND;
  return approvable && blocking.length > 0 && blocking.every((g) => g.overridable);
}

export function isRunning({ state }: PlanState): boolean {
  return [RemediationState.EXECUTING, RemediationState.VERIFYING, RemediationState.UNDOING].includes(state);
}

/** Returns the plan to show in full, given the plans of an incident, latest first. */
export function currentPlan<P extends PlanState>(plans: P[]): P | undefined {
  return plans.find(isRunning) ?? plans.find(awaitsApproval) ?? plans.find(isPending) ?? plans[0];
}

export function planLabel(plan: PlanState): [Tone, string] {
  if (awaitsApproval(plan)) return ["warn", "Awaiting approval"];
  if (isPending(plan) && plan.mode === Mode.RECOMMEND) return ["off", "Recommended"];
  return stateLabels[plan.state];
}

/** Returns two sentences about a plan that has not started: what it affects, and whether it can be undone. */
export function describeRisk({ steps, verification }: Remediation): string {
  // A plan without a verification only collects evidence.
  if (!verification) return "";

  const sentences: string[] = [];
  const radii = steps.flatMap((step) => step.blastRadius ?? []);
  const widest = radii.sort((a, b) => b.affectedReplicas - a.affectedReplicas)[0];

  if (widest?.affectedReplicas) {
    // The view of the incident beside the plan has no space before a percent sign.
    const share = widest.trafficShare === undefined ? "" : formatPercent(widest.trafficShare).replace(/\s/, "");
    const traffic = share && `, with ${share} of traffic`;
    sentences.push(`Affects ${pluralize(widest.affectedReplicas, "replica")}${traffic}.`);
  }

  if (steps.length > 0 && steps.every((step) => step.undoable)) sentences.push("It is undone if it does not help.");
  else if (steps.some((step) => step.undoable)) sentences.push("Only some steps can be undone.");
  else sentences.push("It cannot be undone.");

  return sentences.join(" ");
}

/** Formats a blast radius: "2 replicas affected (now 3 of 4 ready, at least 2 during the step), 50 % of traffic". */
export function formatBlastRadius(b: BlastRadius): string {
  const traffic =
    b.trafficShare === undefined ? "traffic share unknown" : `${formatPercent(b.trafficShare)} of traffic`;

  const affected = `${pluralize(b.affectedReplicas, "replica")} affected`;
  if (b.totalReplicas === 0) return `${b.affectedReplicas > 0 ? affected : "Replicas unknown"}, ${traffic}`;
  return `${affected} (now ${b.readyReplicas} of ${b.totalReplicas} ready, at least ${b.minReadyReplicas} during the step), ${traffic}`;
}
