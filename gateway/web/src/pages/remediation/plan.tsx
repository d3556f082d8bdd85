import { useState } from "preact/hooks";
import { remediation } from "../../api";
import { useReadOnly } from "../../components/auth";
import { CopyButton, RelativeTime, Section, TimeOfDay } from "../../components/page";
import { QueryView } from "../../components/states";
import { Table } from "../../components/table";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import {
  type AuditEntry,
  Mode,
  type Remediation,
  RemediationState,
} from "../../gen/triflow/remediation/v1/remediation_pb";
import { useKeys } from "../../keys";
import { awaitsApproval, blockingGuards, canOverride, isPending } from "../../model/plan";
import { millis } from "../../model/time";
import { useQuery } from "../../query";
import { GuardList, Guards, Verification } from "./checks";
import { PlanStatus, planCause, planHref } from "./list";
import { type Review, ReviewDialog } from "./review-dialog";
import { Steps } from "./steps";
import "./plan.css";

/**
 * A remediation plan with its approval controls, progress and audit trail. The compact form is for the
 * page of its incident, and omits what is not needed for a decision.
 */
export function Plan({ id, compact = false }: { id: string; compact?: boolean }) {
  // Guards and signals change without a change of state.
  const result = useQuery(`plan ${id}`, (signal) => remediation.getRemediation({ id }, { signal }), {
    refreshOn: ChangeKind.REMEDIATION,
    intervalMillis: 5000,
  });

  return (
    <QueryView query={result} rows={4}>
      {({ remediation: plan, audit }) =>
        plan && (
          <Section
            title="Plan"
            note={compact ? plan.playbook : <Origin plan={plan} />}
            actions={<CopyButton label="plan hash" value={plan.planHash} text={plan.planHash.slice(0, 12)} />}
          >
            <div class={compact ? "plan is-compact" : "plan"}>
              <Decision plan={plan} />
              {plan.reason && <p>{plan.reason}</p>}
              {compact ? <CompactDetails plan={plan} /> : <Details plan={plan} audit={audit} />}
            </div>
          </Section>
        )
      }
    </QueryView>
  );
}

function Details({ plan, audit }: { plan: Remediation; audit: AuditEntry[] }) {
  return (
    <>
      <div class="plan-columns">
        <Steps steps={plan.steps} title={plan.title} />
        <div class="plan">
          <Guards plan={plan} />
          {plan.verification && <h3>Verification</h3>}
          <Verification plan={plan} />
        </div>
      </div>
      <h3>Audit trail</h3>
      <Audit entries={audit} />
    </>
  );
}

function CompactDetails({ plan }: { plan: Remediation }) {
  const failed = plan.guards.filter((g) => !g.passed);

  return (
    <>
      {failed.length > 0 && <GuardList guards={failed} overridden={plan.overriddenGuards} />}
      <Steps steps={plan.steps} title={plan.title} compact />
      <div class="plan-foot">
        {plan.verification && (
          <details>
            <summary>Verification</summary>
            <Verification plan={plan} />
          </details>
        )}
        <a href={planHref(plan)}>Parameters, guards and audit trail</a>
      </div>
    </>
  );
}

function Origin({ plan }: { plan: Remediation }) {
  return (
    <>
      <a href={planHref(plan)}>{plan.playbook}</a> for{" "}
      <a href={`/incidents/${encodeURIComponent(plan.incidentId)}`}>{planCause(plan)}</a>
    </>
  );
}

function Decision({ plan }: { plan: Remediation }) {
  const [review, setReview] = useState<Review>();
  const readOnly = useReadOnly();
  const blocked = blockingGuards(plan).length > 0;
  const canApprove = () => !readOnly && awaitsApproval(plan) && !blocked;
  const approve = () => canApprove() && setReview({ action: "approve", plan });
  const reject = () => !readOnly && isPending(plan) && setReview({ action: "reject", plan });
  useKeys({ a: approve, x: reject });

  return (
    <div class="state-line">
      <strong class="plan-title">{plan.title}</strong>
      <span role="status">
        <PlanStatus plan={plan} />
      </span>
      <span class="muted plan-note">
        {plan.decidedBy &&
          `${plan.state === RemediationState.REJECTED ? "Rejected" : "Approved"} by ${plan.decidedBy}. `}
        {plan.mode === Mode.RECOMMEND && "Triflow does not execute recommendations. "}
        {isPending(plan) && (
          <>
            {blocked && "Blocked by a guard. "}Expires <RelativeTime ms={millis(plan.expireTime)} />.
          </>
        )}
      </span>
      <span class="plan-buttons">
        {!readOnly && awaitsApproval(plan) && (
          <button type="button" class="button is-primary" disabled={blocked} onClick={approve}>
            Approve plan
          </button>
        )}
        {!readOnly && canOverride(plan) && (
          <button type="button" class="button" onClick={() => setReview({ action: "approve", plan })}>
            Override guards
          </button>
        )}
        {!readOnly && isPending(plan) && (
          <button type="button" class="button" onClick={reject}>
            Reject plan
          </button>
        )}
      </span>
      {review && <ReviewDialog {...review} onClose={() => setReview(undefined)} />}
    </div>
  );
}

function Audit({ entries }: { entries: AuditEntry[] }) {
  return (
    <Table
      label="Audit trail"
      rows={entries}
      id={(e) => String(e.sequence)}
      columns={[
        { title: "#", width: "64px", hideSmall: true, cell: (e) => String(e.sequence) },
        { title: "Event", width: "150px", cell: (e) => e.event.replaceAll("_", " ") },
        { title: "Actor", width: "150px", hideSmall: true, cell: (e) => e.actor },
        { title: "Details", cell: (e) => e.detail },
        {
          title: "Hash",
          width: "110px",
          hideSmall: true,
          cell: (e) => <code title={e.hash}>{e.hash.slice(0, 8)}</code>,
        },
        {
          title: "Time",
          alignRight: true,
          width: "92px",
          hideSmall: true,
          cell: (e) => <TimeOfDay ms={millis(e.time)} />,
        },
      ]}
    />
  );
}
