import { RelativeTime } from "../../components/page";
import { ErrorAlert } from "../../components/states";
import { Status, Warnings } from "../../components/status";
import { type Remediation, RemediationState, StepState } from "../../gen/triflow/remediation/v1/remediation_pb";
import { sentence } from "../../model/error";
import { awaitsApproval, describeRisk, isPending, planLabel, stepLabels } from "../../model/plan";
import { durationMillis, millis } from "../../model/time";
import { GuardList } from "./checks";
import { DecisionButtons, decisionNote } from "./decision";
import { planHref } from "./list";
import { usePlan } from "./plan";

/** A plan on the page of its incident: what is needed for a decision, and then its progress and outcome. */
export function PlanSummary({ listed }: { listed: Remediation }) {
  const result = usePlan(listed.id);
  const plan = result.data?.remediation ?? listed;
  const [tone] = planLabel(plan);
  const failedGuards = plan.guards.filter((g) => !g.passed);
  const reason = plan.reason && sentence(plan.reason);
  const sentences = [decisionNote(plan), isPending(plan) && describeRisk(plan), reason].filter(Boolean);

  return (
    <section aria-label="Plan">
      <div class="answer-label">
        <h2 class={`tone-${tone}`} aria-live="polite">
          {heading(plan)}
        </h2>
        <Deadline plan={plan} />
      </div>
      <p class="statement">{plan.title}</p>
      <div class="answer-detail incident-stack">
        <p>
          {sentences.join(" ")}{" "}
          <a class="text-action" href={planHref(plan)}>
            Details
          </a>
        </p>
        <Progress plan={plan} />
        {isPending(plan) && <Warnings warnings={plan.steps.flatMap((step) => step.warnings)} />}
        {failedGuards.length > 0 && <GuardList guards={failedGuards} overridden={plan.overriddenGuards} />}
        {result.error && <ErrorAlert error={result.error} onRetry={result.reload} />}
      </div>
      <DecisionButtons plan={plan} class="answer-buttons" />
    </section>
  );
}

function heading(plan: Remediation): string {
  if (awaitsApproval(plan)) return "Fix awaits your approval";
  if (plan.state === RemediationState.VOID) return "Fix no longer applies";

  return `Fix: ${planLabel(plan)[1].toLowerCase()}`;
}

/** When the approval or the verification ends. */
function Deadline({ plan }: { plan: Remediation }) {
  if (isPending(plan)) {
    return (
      <span class="muted">
        Expires <RelativeTime ms={millis(plan.expireTime)} />
      </span>
    );
  }

  const { verification } = plan;
  if (plan.state !== RemediationState.VERIFYING || !verification?.startTime) return null;

  return (
    <span class="muted">
      Times out <RelativeTime ms={millis(verification.startTime) + durationMillis(verification.timeout)} />
    </span>
  );
}

/** The state of each step that has started. */
function Progress({ plan: { steps, title } }: { plan: Remediation }) {
  const started = steps.filter((step) => step.state > StepState.PENDING);

  return started.map(({ state, dryRun, error }, i) => {
    const [tone, label] = stepLabels[state];

    return (
      <p key={i}>
        <Status tone={tone}>{label}</Status> {dryRun !== title && dryRun}{" "}
        {error && <span class="tone-bad">{error}</span>}
      </p>
    );
  });
}
