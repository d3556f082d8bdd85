import type { GetClusterResponse } from "../gen/triflow/sampling/v1/sampling_pb";
import { useLoad } from "../load";
import { formatCount } from "../model/number";
import { count } from "../model/words";
import { Figure, Section } from "../parts/page";
import { Show } from "../parts/states";
import { Status } from "../parts/status";
import { Table } from "../parts/table";
import { sampling } from "../sampling";

/** Voters and Raft groups of the sampling cluster. */
export function Voters() {
  const loaded = useLoad("cluster", (signal) => sampling.getCluster({}, { signal }), { every: 5000 });
  return <Show of={loaded}>{(cluster) => <Cluster of={cluster} />}</Show>;
}

function Cluster({ of: c }: { of: GetClusterResponse }) {
  const leads = (node: string) => c.logs.filter((l) => l.leaderId === node).map((l) => l.number);
  return (
    <>
      <dl class="figures">
        <Figure label="Leader" note="for policy updates">
          {c.leaderId || <span class="tone-bad">none</span>}
        </Figure>
        <Figure label="Voters" note={`quorum of ${Math.floor(c.voters.length / 2) + 1}`}>
          {c.voters.length}
        </Figure>
        <Figure label="Stored decisions" note={`in ${count(c.logs.length, "Raft group")}`}>
          {formatCount(c.logs.reduce((sum, l) => sum + l.decisions, 0n))}
        </Figure>
      </dl>
      <Section title="Voters" flush note={`Reported by ${c.nodeId}`}>
        <Table
          label="Voters"
          rows={c.voters}
          id={(v) => v.nodeId}
          columns={[
            { title: "Voter", cell: (v) => <strong class="name">{v.nodeId}</strong> },
            { title: "Leader of", width: "200px", cell: (v) => leadText(leads(v.nodeId)) },
            { title: "Raft", width: "220px", wide: true, cell: (v) => <code>{v.raftAddress}</code> },
            {
              title: "gRPC",
              width: "220px",
              wide: true,
              cell: (v) => (v.rpcAddress ? <code>{v.rpcAddress}</code> : <span class="dim">in-process</span>),
            },
          ]}
        />
      </Section>
      <Section title="Raft groups" flush note="Traces are partitioned by trace ID">
        <Table
          label="Raft groups"
          rows={c.logs}
          id={(l) => String(l.number)}
          columns={[
            { title: "Group", width: "70px", cell: (l) => l.number },
            {
              title: "State",
              cell: (l) =>
                l.fault ? (
                  <>
                    <Status tone="bad">Unavailable</Status>
                    <span class="second name">{l.fault}</span>
                  </>
                ) : l.leaderId ? (
                  <Status tone="good">Healthy</Status>
                ) : (
                  <Status tone="warn">No leader</Status>
                ),
            },
            { title: "Leader", width: "180px", cell: (l) => l.leaderId || "none" },
            { title: "Term", right: true, width: "80px", cell: (l) => formatCount(l.term) },
            { title: "Applied index", right: true, width: "120px", wide: true, cell: (l) => formatCount(l.appliedIndex) },
            { title: "Decisions", right: true, width: "120px", wide: true, cell: (l) => formatCount(l.decisions) },
          ]}
        />
      </Section>
    </>
  );
}

function leadText(logs: number[]) {
  return logs.length > 0 ? `group ${logs.join(", ")}` : <span class="dim">none</span>;
}
