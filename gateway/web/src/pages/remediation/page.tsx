import { remediation } from "../../api";
import { Page, Section } from "../../components/page";
import { Paged } from "../../components/paged";
import { Empty, QueryView } from "../../components/states";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import { useQuery } from "../../query";
import { PlanTable } from "./list";
import { Plan } from "./plan";
import { StopButton } from "./stop-switch";

export function RemediationsPage() {
  const fetchPage = (pageToken: string, signal?: AbortSignal) =>
    remediation
      .listRemediations({ pageSize: 50, pageToken }, { signal })
      .then((r) => ({ rows: r.remediations, token: r.nextPageToken }));

  const first = useQuery("remediations", (signal) => fetchPage("", signal), { refreshOn: ChangeKind.REMEDIATION });

  return (
    <Page title="Plans" actions={<StopButton />}>
      <Section title="Plans" flush note="Newest first">
        <QueryView query={first} rows={6}>
          {(data) =>
            data.rows.length === 0 ? (
              <Empty title="No remediation plans">
                A plan is created when a playbook matches the top cause of an incident.
              </Empty>
            ) : (
              <Paged first={data} next={fetchPage}>
                {(rows) => <PlanTable label="Plans" rows={rows} />}
              </Paged>
            )
          }
        </QueryView>
      </Section>
    </Page>
  );
}

export function RemediationPage({ id }: { id: string }) {
  return (
    <Page title="Plan" breadcrumb={{ href: "/remediations", label: "Plans" }}>
      <Plan id={id} />
    </Page>
  );
}
