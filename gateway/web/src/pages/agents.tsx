import { config } from "../api";
import { openWithTenant } from "../auth";
import { RelativeTime, Section } from "../components/page";
import { Paged } from "../components/paged";
import { Empty, QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import type { Agent } from "../gen/triflow/sampling/v1/agent_pb";
import { configLabels } from "../model/sampling";
import { millis } from "../model/time";
import { useQuery } from "../query";
import { agents } from "../sampling";

/** Collectors and SDKs managed over OpAMP, with their configuration status. */
export function Agents() {
  const fetchPage = async (pageToken: string, signal?: AbortSignal) => {
    const r = await agents.listAgents({ pageToken }, { signal });
    return { rows: r.agents, token: r.nextPageToken, missing: r.missingNodeIds };
  };

  const first = useQuery("agents", (signal) => fetchPage("", signal), { intervalMillis: 5000 });

  return (
    <Section title="Agents" flush note="Managed over OpAMP">
      <QueryView query={first}>
        {(data) => (
          <>
            {data.missing.length > 0 && (
              <p class="conflict">Partial results: no response from {data.missing.join(", ")}.</p>
            )}
            {data.rows.length === 0 ? (
              <NoAgents />
            ) : (
              <Paged first={data} next={fetchPage}>
                {(rows) => <AgentTable rows={rows} />}
              </Paged>
            )}
          </>
        )}
      </QueryView>
    </Section>
  );
}

function NoAgents() {
  const settings = useQuery("opamp address", (signal) => config.getConfig({}, { signal }));
  const address = settings.data?.settings.find((s) => s.name === "sampling-opamp")?.value;

  return (
    <Empty title="No agents connected">
      {address && (
        <p>
          Connect agents to <code>ws://{address}/v1/opamp</code>. The document <code>agent.NAME</code> is sent to agents
          whose service.name is NAME.
        </p>
      )}
    </Empty>
  );
}

function AgentTable({ rows }: { rows: Agent[] }) {
  return (
    <Table
      label="Agents"
      rows={rows}
      id={(a) => a.instanceId}
      columns={[
        {
          title: "Agent",
          cell: (a) => (
            <span title={attributeText(a)}>
              <strong class="row-name">{a.attributes["service.name"] || a.instanceId}</strong>
              <span class="secondary name">{a.attributes["host.name"] || a.instanceId.slice(0, 8)}</span>
            </span>
          ),
        },
        {
          title: "Documents",
          width: "22%",
          cell: (a) =>
            a.documents.length + a.deniedDocuments.length === 0 ? (
              <span class="muted">none assigned</span>
            ) : (
              <span class="links">
                {a.documents.map((d) => (
                  <a
                    key={d}
                    class="name"
                    href={`/api/v1/documents/${d}`}
                    target="_blank"
                    rel="noreferrer"
                    onClick={openWithTenant}
                  >
                    {d}
                  </a>
                ))}
                {a.deniedDocuments.map((d) => (
                  <span key={d} class="muted" title={`Add ${d} to agent_documents of the token ${a.credential}.`}>
                    {d} (not allowed for {a.credential})
                  </span>
                ))}
              </span>
            ),
        },
        {
          title: "Configuration",
          width: "22%",
          cell: (a) => {
            const [tone, label] = configLabels[a.configState];

            return (
              <>
                <Status tone={tone}>{label}</Status>
                {a.configError && <span class="secondary name tone-bad">{a.configError}</span>}
              </>
            );
          },
        },
        {
          title: "Health",
          width: "16%",
          hideSmall: true,
          cell: (a) => (
            <>
              <Status tone={a.healthy ? "good" : "warn"}>{a.healthy ? "Healthy" : "Unhealthy"}</Status>
              {a.healthError && <span class="secondary name">{a.healthError}</span>}
            </>
          ),
        },
        {
          title: "Last seen",
          alignRight: true,
          width: "120px",
          cell: (a) => (
            <>
              <RelativeTime ms={millis(a.lastSeenTime)} />
              <span class="secondary hide-small">{a.connected ? `via ${a.nodeId}` : "disconnected"}</span>
            </>
          ),
        },
      ]}
    />
  );
}

function attributeText(a: Agent): string {
  const lines = Object.entries(a.attributes).map(([k, v]) => `${k}: ${v}`);
  return [`instance: ${a.instanceId}`, ...lines.sort()].join("\n");
}
