import { remediation } from "../../api";
import { CopyButton, DateTime, RelativeTime, Section } from "../../components/page";
import { QueryView } from "../../components/states";
import { Table } from "../../components/table";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import type { AuditEntry, Remediation } from "../../gen/triflow/remediation/v1/remediation_pb";
import { isPending } from "../../model/plan";
import { millis } from "../../model/time";
import { useQuery } from "../../query";
import { Guards, Verification } from "./checks";
import { DecisionButtons, decisionNote } from "./decision";
import { PlanStatus, planCause, planHref } from "./list";
import { Steps } from "./steps";
import "./plan.css";

/** Follows a plan and its audit trail. */
export function usePlan(id: string) {
  // Guards and signals change without a change of state.
  return useQuery(`plan ${id}`, (signal) => remediation.getRemediation({ id }, { signal }), {
    refreshOn: ChangeKind.REMEDIATION,
    intervalMillis: 5000,
  });
}

/** A remediation plan with its approval controls, progress and audit trail. */
export function Plan({ id }: { id: string }) {
  return (
    <QueryView query={usePlan(id)} rows={4}>
      {({ remediation: plan, audit }) =>
        plan && (
          <Section
            title="Plan"
            note={<Origin plan={plan} />}
            actions={<CopyButton label="plan hash" value={plan.planHash} text={plan.planHash.slice(0, 12)} />}
          >
            <div class="plan">
              <Decision plan={plan} />
              {plan.reason && <p>{plan.reason}</p>}
              <Details plan={plan} audit={audit} />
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

function Origin({ plan }: { plan: Remediation }) {
  return (
    <>
      <a href={planHref(plan)}>{plan.playbook}</a> for{" "}
      <a href={`/incidents/${encodeURIComponent(plan.incidentId)}`}>{planCause(plan)}</a>
    </>
  );
}

function Decision({ plan }: { plan: Remediation }) {
  return (
    <div class="state-line">
      <strong class="plan-title">{plan.title}</strong>
      <span role="status">
        <PlanStatus plan={plan} />
      </span>
      <span class="muted plan-note">
        {decisionNote(plan)}{" "}
        {isPending(plan) && (
          <>
            Expires <RelativeTime ms={millis(plan.expireTime)} />.
          </>
        )}
      </span>
      <DecisionButtons plan={plan} class="plan-buttons" />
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
        { title: "#", width: "56px", hideSmall: true, cell: (e) => String(e.sequence) },
        { title: "Event", width: "110px", cell: (e) => e.event.replaceAll("_", " ") },
        { title: "Actor", width: "110px", hideSmall: true, cell: (e) => e.actor },
        { title: "Details", isText: true, cell: (e) => <span class="name">{e.detail}</span> },
        {
          title: "Hash",
          width: "90px",
          hideSmall: true,
          cell: (e) => <code title={e.hash}>{e.hash.slice(0, 8)}</code>,
        },
        {
          title: "Time",
          alignRight: true,
          width: "136px",
          hideSmall: true,
          cell: (e) => <DateTime ms={millis(e.time)} />,
        },
      ]}
    />
  );
}
