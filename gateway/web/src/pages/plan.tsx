import { useState } from "preact/hooks";
import { remediation } from "../api";
import { RelativeTime, Section, TimeOfDay } from "../components/page";
import { QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import {
  type AuditEntry,
  type Remediation,
  RemediationState,
  type Step,
} from "../gen/triflow/remediation/v1/remediation_pb";
import { useKeys } from "../keys";
import { actionLabels, causeLabels, remediationLabels } from "../model/labels";
import { formatPercent } from "../model/number";
import { serviceLabel } from "../model/service";
import { millis } from "../model/time";
import { useQuery } from "../query";
import { ReviewDialog } from "./review-dialog";

/** A remediation plan with its dry run, approval controls and audit log. */
export function Plan({ id }: { id: string }) {
  const result = useQuery(`plan ${id}`, (signal) => remediation.getRemediation({ id }, { signal }), {
    refreshOn: ChangeKind.REMEDIATION,
  });
  return (
    <QueryView query={result} rows={4}>
      {(data) => (
        <>
          <Proposal plan={data.remediation!} onDecided={result.reload} />
          <Audit entries={data.audit} />
        </>
      )}
    </QueryView>
  );
}

function Proposal({ plan, onDecided }: { plan: Remediation; onDecided: () => void }) {
  const [pendingAction, setPendingAction] = useState<"approve" | "reject">();
  const open = plan.state === RemediationState.PROPOSED;
  const [tone, label] = remediationLabels[plan.state];
  const confirmAction = (action: "approve" | "reject") => () => (open ? setPendingAction(action) : false);
  useKeys({ a: confirmAction("approve"), x: confirmAction("reject") });
  return (
    <Section
      title="Plan"
      note={
        <>
          <a href={`/remediations/${plan.id}`}>{plan.playbook}</a> for {serviceLabel(plan.serviceId)},{" "}
          {causeLabels[plan.causeKind]} with {formatPercent(plan.confidence)} confidence
        </>
      }
      actions={
        <Status tone={tone} soft>
          {label}
        </Status>
      }
    >
      <ol class="steps">
        {plan.steps.map((s, i) => (
          <PlanStep key={i} step={s} />
        ))}
      </ol>
      <div class="plan-foot">
        {open ? (
          <>
            <button type="button" class="button is-primary" onClick={() => setPendingAction("approve")}>
              Approve plan
            </button>
            <button type="button" class="button" onClick={() => setPendingAction("reject")}>
              Reject plan
            </button>
            <span class="muted">
              Requires approval. Expires <RelativeTime ms={millis(plan.expireTime)} />.
            </span>
          </>
        ) : (
          plan.decidedBy && <span class="muted">Reviewed by {plan.decidedBy}</span>
        )}
      </div>
      {pendingAction && (
        <ReviewDialog
          action={pendingAction}
          plan={plan}
          onClose={() => setPendingAction(undefined)}
          onDecided={onDecided}
        />
      )}
    </Section>
  );
}

/** A step's action, parameters, dry run and result. */
export function PlanStep({ step }: { step: Step }) {
  const [name, description] = actionLabels[step.kind];
  return (
    <li>
      <h3 title={description}>{name}</h3>
      <dl class="parameters">
        {Object.entries(step.parameters)
          .sort()
          .map(([key, value]) => (
            <div key={key}>
              <dt>{key}</dt>
              <dd>
                <code>{value}</code>
              </dd>
            </div>
          ))}
      </dl>
      <Line label="Dry run" text={step.dryRun} />
      <Line label="Dry run failed" text={step.dryRunError} bad />
      <Line label="Result" text={step.result} />
      <Line label="Failed" text={step.error} bad />
    </li>
  );
}

function Line({ label, text, bad = false }: { label: string; text: string; bad?: boolean }) {
  if (!text) return null;
  return (
    <p class={bad ? "tone-bad" : undefined}>
      <strong>{label}:</strong> {text}
    </p>
  );
}

function Audit({ entries }: { entries: AuditEntry[] }) {
  return (
    <Section title="Audit log" flush note="Append-only and hash-chained">
      <Table
        label="Audit log"
        rows={entries}
        id={(e) => String(e.sequence)}
        columns={[
          { title: "#", width: "64px", cell: (e) => String(e.sequence) },
          { title: "Event", width: "150px", cell: (e) => e.event.replaceAll("_", " ") },
          { title: "Actor", width: "150px", cell: (e) => e.actor },
          { title: "Details", cell: (e) => e.detail },
          {
            title: "Hash",
            width: "110px",
            hideSmall: true,
            cell: (e) => <code title={e.hash}>{e.hash.slice(0, 8)}</code>,
          },
          { title: "Time", alignRight: true, width: "92px", cell: (e) => <TimeOfDay ms={millis(e.time)} /> },
        ]}
      />
    </Section>
  );
}
