import { useState } from "preact/hooks";
import { ingestion } from "../api";
import { FlowGraph, FlowLegend } from "../components/flow";
import { Section } from "../components/page";
import { Empty, QueryView } from "../components/states";
import { Table } from "../components/table";
import { type FlowEdge, FlowRole, type GetDataFlowResponse } from "../gen/triflow/ingestion/v1/ingestion_pb";
import { buildFlowDiagram, collapsedId, type FlowBox } from "../model/flow";
import { effectLabels, flowDirectionLabels, transformLabels, typeLabels } from "../model/ingestion";
import { pluralize } from "../model/labels";
import { formatBytes, formatCount, formatRate } from "../model/number";
import { useQuery } from "../query";
import { href, useRoute, withQuery } from "../router";

const maxProducers = 16;
const edgePageSize = 50;

/** Producers, stages and sinks as a graph and a table. */
export function DataFlow() {
  const result = useQuery("dataflow", (signal) => ingestion.getDataFlow({}, { signal }), { intervalMillis: 5000 });

  return (
    <QueryView query={result} rows={12}>
      {(graph) =>
        graph.nodes.length === 0 ? (
          <Section title="Data flow">
            <Empty title="No data yet" />
          </Section>
        ) : (
          <>
            <FlowSection graph={graph} />
            <Edges graph={graph} />
          </>
        )
      }
    </QueryView>
  );
}

function FlowSection({ graph }: { graph: GetDataFlowResponse }) {
  const all = useRoute().query.get("producers") === "all";
  const diagram = buildFlowDiagram(graph.nodes, graph.edges, maxProducers);

  return (
    <>
      <Section title="Data flow" note="Items per second over the last 30 to 60 s">
        <FlowGraph diagram={diagram} href={nodeHref} />
        <FlowLegend />
      </Section>
      {diagram.collapsed.length > 0 && (
        <Section
          title="Other producers"
          note={`${pluralize(diagram.collapsed.length, "producer")} with lower volume`}
          actions={<a href={withQuery({ producers: all ? undefined : "all" })}>{all ? "Hide" : "Show"}</a>}
        >
          {all && <Producers producers={diagram.collapsed} />}
        </Section>
      )}
    </>
  );
}

function Producers({ producers }: { producers: FlowBox[] }) {
  return (
    <ul class="producers">
      {producers.map((b) => (
        <li key={b.id}>
          <a href={nodeHref(b)}>{b.name}</a>
          <span class="num muted">{formatRate(b.rate)}</span>
        </li>
      ))}
    </ul>
  );
}

/** Returns the URL of a node's detail view, if it has one. */
function nodeHref(box: FlowBox): string | undefined {
  if (box.id === collapsedId) return withQuery({ producers: "all" });
  if (box.role === FlowRole.PRODUCER) return href("/ingestion", { service: box.id.slice("producer/".length) });
  if (box.id === "assembly/kept") return href("/traces");
  if (box.id === "assembly/sampled-out") return href("/sampling");
  // Assembly is a destination, although its role is STAGE because it has outgoing edges.
  if (box.role === FlowRole.SINK || box.id.startsWith("sink/")) return href("/ingestion", { view: "destinations" });
  return undefined;
}

function Edges({ graph }: { graph: GetDataFlowResponse }) {
  const [shown, setShown] = useState(edgePageSize);
  const names = new Map(graph.nodes.map((n) => [n.id, n.name]));
  const rows = [...graph.edges].sort((a, b) => Number(b.items - a.items) || (a.from < b.from ? -1 : 1));
  // The API reports an unknown byte rate as 0.
  const hasByteRates = rows.some((e) => e.bytesPerSecond > 0);
  const bytes = (e: FlowEdge) => (e.bytesPerSecond > 0 ? `${formatBytes(e.bytesPerSecond)}/s` : "–");

  return (
    <Section title="Edges" flush note={`${pluralize(rows.length, "edge")}, sorted by item count`}>
      <Table
        label="Edges"
        rows={rows.slice(0, shown)}
        id={(e) => JSON.stringify([e.from, e.to, e.type, e.transform, e.effect, e.direction])}
        columns={[
          {
            title: "Source and target",
            cell: (e) => (
              <span class="name">
                <strong>{names.get(e.from) ?? e.from}</strong> → {names.get(e.to) ?? e.to}
              </span>
            ),
          },
          { title: "Type", width: "120px", hideSmall: true, cell: (e) => typeLabels[e.type] },
          { title: "Transform", width: "110px", cell: (e) => transformLabels[e.transform] },
          { title: "Effect", width: "100px", hideSmall: true, cell: (e) => effectLabels[e.effect] },
          {
            title: "Direction",
            width: "100px",
            hideSmall: true,
            cell: (e) => <span title={flowDirectionLabels[e.direction][1]}>{flowDirectionLabels[e.direction][0]}</span>,
          },
          { title: "Rate", alignRight: true, width: "96px", cell: (e) => formatRate(e.itemsPerSecond) },
          ...(hasByteRates ? [{ title: "Bytes", alignRight: true, width: "100px", hideSmall: true, cell: bytes }] : []),
          { title: "Items", alignRight: true, width: "110px", cell: (e) => formatCount(e.items) },
        ]}
      />
      {rows.length > shown && (
        <div class="more">
          <button type="button" class="button" onClick={() => setShown(shown + 4 * edgePageSize)}>
            Show more
          </button>
        </div>
      )}
    </Section>
  );
}
