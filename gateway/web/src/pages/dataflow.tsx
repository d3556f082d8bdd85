import { useState } from "preact/hooks";
import { ingestion } from "../api";
import { type FlowEdge, FlowRole, type GetDataFlowResponse } from "../gen/triflow/ingestion/v1/ingestion_pb";
import { useLoad } from "../load";
import { effectWords, flowDirectionWords, transformWords, typeWords } from "../model/arrival";
import { type FlowBox, flowPicture, others } from "../model/flow";
import { formatBytes, formatCount, formatRate } from "../model/number";
import { count } from "../model/words";
import { FlowGraph, FlowLegend } from "../parts/flow";
import { Section } from "../parts/page";
import { Empty, Show } from "../parts/states";
import { Table } from "../parts/table";
import { href, useAddress, withQuery } from "../router";

const mostProducers = 16;
const edgesShown = 50;

/** Producers, stages and sinks as a graph and a table. */
export function DataFlow() {
  const loaded = useLoad("dataflow", (signal) => ingestion.getDataFlow({}, { signal }), { every: 5000 });
  return (
    <Show of={loaded} rows={12}>
      {(graph) =>
        graph.nodes.length === 0 ? (
          <Section title="Data flow">
            <Empty title="No data yet" />
          </Section>
        ) : (
          <>
            <Drawing of={graph} />
            <Edges of={graph} />
          </>
        )
      }
    </Show>
  );
}

function Drawing({ of: graph }: { of: GetDataFlowResponse }) {
  const all = useAddress().query.get("producers") === "all";
  const picture = flowPicture(graph.nodes, graph.edges, mostProducers);
  return (
    <>
      <Section title="Data flow" note="Items per second over the last 30 to 60 s">
        <FlowGraph picture={picture} href={leadsTo} />
        <FlowLegend />
      </Section>
      {picture.folded.length > 0 && (
        <Section
          title="Other producers"
          note={`${count(picture.folded.length, "producer")} with lower volume`}
          actions={<a href={withQuery({ producers: all ? undefined : "all" })}>{all ? "Hide" : "Show"}</a>}
        >
          {all && <Producers of={picture.folded} />}
        </Section>
      )}
    </>
  );
}

function Producers({ of }: { of: FlowBox[] }) {
  return (
    <ul class="producers">
      {of.map((b) => (
        <li key={b.id}>
          <a href={leadsTo(b)}>{b.name}</a>
          <span class="num dim">{formatRate(b.rate)}</span>
        </li>
      ))}
    </ul>
  );
}

/** Returns the URL of a node's detail view, if it has one. */
function leadsTo(box: FlowBox): string | undefined {
  if (box.id === others) return withQuery({ producers: "all" });
  if (box.role === FlowRole.PRODUCER) return href("/ingestion", { service: box.name });
  if (box.id === "assembly/kept") return href("/traces");
  if (box.id === "assembly/sampled-out") return href("/sampling");
  // Assembly is a destination, although its role is STAGE because it has outgoing edges.
  if (box.role === FlowRole.SINK || box.id.startsWith("sink/")) return href("/ingestion", { view: "destinations" });
  return undefined;
}

function Edges({ of: graph }: { of: GetDataFlowResponse }) {
  const [shown, setShown] = useState(edgesShown);
  const names = new Map(graph.nodes.map((n) => [n.id, n.name]));
  const rows = [...graph.edges].sort((a, b) => Number(b.items - a.items) || (a.from < b.from ? -1 : 1));
  // The API reports an unknown byte rate as 0.
  const sized = rows.some((e) => e.bytesPerSecond > 0);
  const bytes = (e: FlowEdge) => (e.bytesPerSecond > 0 ? `${formatBytes(e.bytesPerSecond)}/s` : "–");
  return (
    <Section title="Edges" flush note={`${count(rows.length, "edge")}, sorted by item count`}>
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
          { title: "Type", width: "120px", wide: true, cell: (e) => typeWords[e.type] },
          { title: "Transform", width: "110px", cell: (e) => transformWords[e.transform] },
          { title: "Effect", width: "100px", wide: true, cell: (e) => effectWords[e.effect] },
          {
            title: "Direction",
            width: "100px",
            wide: true,
            cell: (e) => <span title={flowDirectionWords[e.direction][1]}>{flowDirectionWords[e.direction][0]}</span>,
          },
          { title: "Rate", right: true, width: "96px", cell: (e) => formatRate(e.itemsPerSecond) },
          ...(sized ? [{ title: "Bytes", right: true, width: "100px", wide: true, cell: bytes }] : []),
          { title: "Items", right: true, width: "110px", cell: (e) => formatCount(e.items) },
        ]}
      />
      {rows.length > shown && (
        <div class="more">
          <button type="button" class="button" onClick={() => setShown(shown + 4 * edgesShown)}>
            Show more
          </button>
        </div>
      )}
    </Section>
  );
}
