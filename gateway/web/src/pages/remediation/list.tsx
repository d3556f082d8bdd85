import { RelativeTime } from "../../components/page";
import { Status } from "../../components/status";
import { Table } from "../../components/table";
import type { Remediation } from "../../gen/triflow/remediation/v1/remediation_pb";
import { causeLabel } from "../../model/incident";
import { planLabel } from "../../model/plan";
import { millis } from "../../model/time";

export const planHref = ({ id }: Remediation) => `/remediations/${encodeURIComponent(id)}`;
export const planCause = (plan: Remediation) => causeLabel({ ...plan, kind: plan.causeKind });

export function PlanStatus({ plan }: { plan: Remediation }) {
  const [tone, label] = planLabel(plan);

  return (
    <Status tone={tone} soft>
      {label}
    </Status>
  );
}

export function PlanTable({ label, rows }: { label: string; rows: Remediation[] }) {
  return (
    <Table
      label={label}
      rows={rows}
      id={(r) => r.id}
      href={planHref}
      columns={[
        { title: "Plan", cell: (r) => <strong class="name">{r.title || r.playbook}</strong> },
        { title: "State", width: "210px", cell: (r) => <PlanStatus plan={r} /> },
        { title: "Reason", hideSmall: true, cell: (r) => <span class="name">{r.reason}</span> },
        { title: "Cause", width: "280px", hideMedium: true, cell: planCause },
        {
          title: "Created",
          alignRight: true,
          width: "110px",
          hideSmall: true,
          cell: (r) => <RelativeTime ms={millis(r.createTime)} />,
        },
      ]}
    />
  );
}
