import { remediation } from "../api";
import { Page, RelativeTime, Section } from "../components/page";
import { Paged } from "../components/paged";
import { Empty, QueryView } from "../components/states";
import { Confidence, Status } from "../components/status";
import { Table } from "../components/table";
import { ChangeKind } from "../gen/triflow/gateway/v1/gateway_pb";
import type { Remediation } from "../gen/triflow/remediation/v1/remediation_pb";
import { causeLabels, pluralize, remediationLabels } from "../model/labels";
import { serviceLabel } from "../model/service";
import { millis } from "../model/time";
import { useQuery } from "../query";
import { Plan } from "./plan";

export function RemediationsPage() {
  const fetchPage = (pageToken: string, signal?: AbortSignal) =>
    remediation
      .listRemediations({ pageSize: 50, pageToken }, { signal })
      .then((r) => ({ rows: r.remediations, token: r.nextPageToken }));
  const first = useQuery("remediations", (signal) => fetchPage("", signal), { refreshOn: ChangeKind.REMEDIATION });
  return (
    <Page title="Remediations">
      <Section title="Plans" flush note="Newest first. Plans run only after approval.">
        <QueryView query={first} rows={6}>
          {(data) =>
            data.rows.length === 0 ? (
              <Empty title="No remediation plans">
                A plan is created when a playbook matches the top cause of an incident.
              </Empty>
            ) : (
              <Paged first={data} next={fetchPage}>
                {(rows) => <Plans rows={rows} />}
              </Paged>
            )
          }
        </QueryView>
      </Section>
    </Page>
  );
}

function Plans({ rows }: { rows: Remediation[] }) {
  return (
    <Table
      label="Plans"
      rows={rows}
      id={(r) => r.id}
      href={(r) => `/remediations/${encodeURIComponent(r.id)}`}
      columns={[
        { title: "Playbook", cell: (r) => <strong>{r.playbook}</strong> },
        {
          title: "State",
          width: "150px",
          cell: (r) => <Status tone={remediationLabels[r.state][0]}>{remediationLabels[r.state][1]}</Status>,
        },
        {
          title: "Cause",
          width: "220px",
          cell: (r) => `${serviceLabel(r.serviceId)}, ${causeLabels[r.causeKind]}`,
        },
        { title: "Confidence", width: "170px", hideSmall: true, cell: (r) => <Confidence value={r.confidence} /> },
        { title: "Steps", width: "90px", hideSmall: true, cell: (r) => pluralize(r.steps.length, "step") },
        { title: "Created", alignRight: true, width: "110px", cell: (r) => <RelativeTime ms={millis(r.createTime)} /> },
      ]}
    />
  );
}

export function RemediationPage({ id }: { id: string }) {
  return (
    <Page title="Plan" breadcrumb={{ href: "/remediations", label: "Remediations" }}>
      <Plan id={id} />
    </Page>
  );
}
