import { remediation } from "../../api";
import { OptionalNumber, Section } from "../../components/page";
import { Empty, QueryView } from "../../components/states";
import { Status, StatusIcon } from "../../components/status";
import { type Column, Table } from "../../components/table";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import type { Playbook } from "../../gen/triflow/remediation/v1/remediation_pb";
import { formatPercent } from "../../model/number";
import { modeLabels } from "../../model/plan";
import { useQuery } from "../../query";

const columns: Column<Playbook>[] = [
  {
    title: "Playbook",
    cell: (p) => (
      <>
        <strong class="name">{p.name}</strong>
        <p class="muted">{p.description}</p>
      </>
    ),
  },
  {
    title: "Mode",
    width: "210px",
    hideSmall: true,
    cell: (p) => (p.demoted ? <Status tone="warn">Demoted to approval</Status> : modeLabels[p.mode]),
  },
  { title: "Runs", width: "280px", hideSmall: true, cell: formatRuns },
  {
    title: "Success rate",
    width: "120px",
    alignRight: true,
    cell: (p) => <OptionalNumber value={p.successRate} format={formatPercent} />,
  },
];

function formatRuns({ recovered, notRecovered, inconclusive, failed }: Playbook): string {
  const outcomes = Object.entries({ recovered, "not recovered": notRecovered, inconclusive, failed });
  return outcomes.flatMap(([name, n]) => (n > 0 ? `${n} ${name}` : [])).join(", ") || "None";
}

/** The active playbooks with the outcomes of their runs. */
export function Playbooks() {
  const result = useQuery("playbooks", (signal) => remediation.listPlaybooks({}, { signal }), {
    refreshOn: ChangeKind.REMEDIATION,
    intervalMillis: 10_000,
  });

  return (
    <Section title="Playbooks" flush note="In the order in which they are matched">
      <QueryView query={result} rows={3}>
        {({ playbooks, error }) => (
          <>
            {error && (
              <div class="error-alert" role="alert">
                <StatusIcon tone="bad" />
                <p class="error-text">
                  The latest playbooks are invalid, so the previous ones remain active: <code>{error}</code>
                </p>
              </div>
            )}
            {playbooks.length === 0 ? (
              <Empty title="No playbooks" />
            ) : (
              <Table label="Playbooks" rows={playbooks} id={(p) => p.name} columns={columns} />
            )}
          </>
        )}
      </QueryView>
    </Section>
  );
}
