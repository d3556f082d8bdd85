import { config } from "../api";
import type { Agent } from "../gen/triflow/sampling/v1/agent_pb";
import { useLoad } from "../load";
import { configWords } from "../model/sampling";
import { millis } from "../model/time";
import { Ago, Section } from "../parts/page";
import { Paged } from "../parts/paged";
import { Empty, Show } from "../parts/states";
import { Status } from "../parts/status";
import { Table } from "../parts/table";
import { agents } from "../sampling";
import { follow } from "../token";

/** Collectors and SDKs managed over OpAMP, with their configuration status. */
export function Agents() {
  const read = async (pageToken: string, signal?: AbortSignal) => {
    const r = await agents.listAgents({ pageToken }, { signal });
    return { rows: r.agents, token: r.nextPageToken, missing: r.missingNodeIds };
  };
  const first = useLoad("agents", (signal) => read("", signal), { every: 5000 });
  return (
    <Section title="Agents" flush note="Managed over OpAMP">
      <Show of={first}>
        {(data) => (
          <>
            {data.missing.length > 0 && (
              <p class="conflict">Partial results: no response from {data.missing.join(", ")}.</p>
            )}
            {data.rows.length === 0 ? (
              <Nobody />
            ) : (
              <Paged first={data} next={read}>
                {(rows) => <AgentTable rows={rows} />}
              </Paged>
            )}
          </>
        )}
      </Show>
    </Section>
  );
}

function Nobody() {
  const settings = useLoad("opamp address", (signal) => config.getConfig({}, { signal }));
  const address = settings.data?.settings.find((s) => s.name === "sampling-opamp")?.value;
  return (
    <Empty title="No agents connected">
      {address && (
        <p>
          Connect agents to <code>ws://{address}/v1/opamp</code>. The document <code>agent.NAME</code> is sent to agents whose service.name is NAME.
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
              <span class="second name">{a.attributes["host.name"] || a.instanceId.slice(0, 8)}</span>
            </span>
          ),
        },
        {
          title: "Documents",
          width: "22%",
          cell: (a) =>
            a.documents.length === 0 ? (
              <span class="dim">none assigned</span>
            ) : (
              <span class="links">
                {a.documents.map((d) => (
                  <a
                    key={d}
                    class="name"
                    href={`/api/v1/documents/${d}`}
                    target="_blank"
                    rel="noreferrer"
                    onClick={follow}
                  >
                    {d}
                  </a>
                ))}
              </span>
            ),
        },
        {
          title: "Configuration",
          width: "22%",
          cell: (a) => {
            const [tone, word] = configWords[a.configState];
            return (
              <>
                <Status tone={tone}>{word}</Status>
                {a.configError && <span class="second name tone-bad">{a.configError}</span>}
              </>
            );
          },
        },
        {
          title: "Health",
          width: "16%",
          wide: true,
          cell: (a) => (
            <>
              <Status tone={a.healthy ? "good" : "warn"}>{a.healthy ? "Healthy" : "Unhealthy"}</Status>
              {a.healthError && <span class="second name">{a.healthError}</span>}
            </>
          ),
        },
        {
          title: "Last seen",
          right: true,
          width: "120px",
          cell: (a) => (
            <>
              <Ago ms={millis(a.lastSeenTime)} />
              <span class="second wide">{a.connected ? `via ${a.nodeId}` : "disconnected"}</span>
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
