import { Section, Stat } from "../components/page";
import { QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import type { GetClusterResponse, RaftGroup } from "../gen/triflow/sampling/v1/sampling_pb";
import { pluralize } from "../model/labels";
import { formatCount } from "../model/number";
import { useQuery } from "../query";
import { sampling } from "../sampling";

/** Voters and Raft groups of the sampling cluster. */
export function ClusterView() {
  const result = useQuery("cluster", (signal) => sampling.getCluster({}, { signal }), { intervalMillis: 5000 });
  return <QueryView query={result}>{(cluster) => <Cluster cluster={cluster} />}</QueryView>;
}

function Cluster({ cluster: c }: { cluster: GetClusterResponse }) {
  const groupsLedBy = (node: string) => c.raftGroups.filter((l) => l.leaderId === node).map((l) => l.number);

  return (
    <>
      <dl class="stats">
        <Stat label="Leader" note="for policy updates">
          {c.leaderId || <span class="tone-bad">none</span>}
        </Stat>
        <Stat label="Voters" note={`quorum of ${Math.floor(c.voters.length / 2) + 1}`}>
          {c.voters.length}
        </Stat>
        <Stat label="Stored decisions" note={`in ${pluralize(c.raftGroups.length, "Raft group")}`}>
          {formatCount(c.raftGroups.reduce((sum, l) => sum + l.decisions, 0n))}
        </Stat>
      </dl>
      <Section title="Voters" flush note={`Reported by ${c.nodeId}`}>
        <Table
          label="Voters"
          rows={c.voters}
          id={(v) => v.nodeId}
          columns={[
            { title: "Voter", cell: (v) => <strong class="name">{v.nodeId}</strong> },
            { title: "Leader of", width: "200px", cell: (v) => groupList(groupsLedBy(v.nodeId)) },
            { title: "Raft", width: "220px", hideSmall: true, cell: (v) => <code>{v.raftAddress}</code> },
            {
              title: "gRPC",
              width: "220px",
              hideSmall: true,
              cell: (v) => (v.rpcAddress ? <code>{v.rpcAddress}</code> : <span class="muted">in-process</span>),
            },
          ]}
        />
      </Section>
      <Section title="Raft groups" flush note="Traces are partitioned by trace ID">
        <Table
          label="Raft groups"
          rows={c.raftGroups}
          id={(l) => String(l.number)}
          columns={[
            { title: "Group", width: "70px", cell: (l) => l.number },
            { title: "State", cell: groupState },
            { title: "Leader", width: "180px", cell: (l) => l.leaderId || "none" },
            { title: "Term", alignRight: true, width: "80px", cell: (l) => formatCount(l.term) },
            {
              title: "Applied index",
              alignRight: true,
              width: "120px",
              hideSmall: true,
              cell: (l) => formatCount(l.appliedIndex),
            },
            {
              title: "Decisions",
              alignRight: true,
              width: "120px",
              hideSmall: true,
              cell: (l) => formatCount(l.decisions),
            },
          ]}
        />
      </Section>
    </>
  );
}

function groupState(group: RaftGroup) {
  if (group.error) {
    return (
      <>
        <Status tone="bad">Unavailable</Status>
        <span class="secondary name">{group.error}</span>
      </>
    );
  }

  return group.leaderId ? <Status tone="good">Healthy</Status> : <Status tone="warn">No leader</Status>;
}

function groupList(groups: number[]) {
  return groups.length > 0 ? `group ${groups.join(", ")}` : <span class="muted">none</span>;
}
