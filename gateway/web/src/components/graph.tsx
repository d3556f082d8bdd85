import { useMemo } from "preact/hooks";
import type { Edge, Service } from "../gen/triflow/assembly/v1/assembly_pb";
import { curve } from "../model/curve";
import { layout, type Point, type PositionedNode } from "../model/graph";
import { nodeLabels, type Tone } from "../model/labels";
import { formatPercent, formatRate } from "../model/number";
import { durationMillis, formatDuration } from "../model/time";

const spacing = { nodeWidth: 178, nodeHeight: 40, layerGap: 64, nodeGap: 16 };

/** The service dependency graph. Each node links to its service page. */
export function ServiceGraph({
  services,
  edges,
  state,
}: {
  services: Service[];
  edges: Edge[];
  state: (name: string) => [Tone, string];
}) {
  const names = services.map((s) => s.name);
  // Recompute the layout only when the topology changes, not on every refresh.
  const topology = JSON.stringify([names, edges.map((e) => [e.client, e.server])]);
  const graph = useMemo(() => layout(names, edges, spacing), [topology]);
  const place = (name: string) => graph.nodes.get(name);
  const width = Math.max(graph.width, spacing.nodeWidth);
  return (
    <div class="graph-box">
      <svg class="graph" width={width + 4} height={graph.height} viewBox={`-2 0 ${width + 4} ${graph.height}`}>
        <title>Service graph</title>
        {edges.map((e, i) => (
          <Call
            key={`${e.client} ${e.server}`}
            edge={e}
            from={place(e.client)}
            bends={graph.bends[i]!}
            to={place(e.server)}
          />
        ))}
        {services.map((s) => (
          <Node key={s.name} service={s} position={place(s.name)!} state={state(s.name)} />
        ))}
      </svg>
    </div>
  );
}

function Node({
  service,
  position,
  state: [tone, label],
}: {
  service: Service;
  position: PositionedNode;
  state: [Tone, string];
}) {
  const { nodeWidth: w, nodeHeight: h } = spacing;
  const name = service.name.length > 19 ? `${service.name.slice(0, 18)}…` : service.name;
  return (
    <a href={`/services/${encodeURIComponent(service.name)}`} data-row>
      <title>{`${service.name}, ${nodeLabels[service.kind]}`}</title>
      <g transform={`translate(${position.x - w / 2} ${position.y - h / 2})`}>
        <rect class={`node tone-${tone}`} width={w} height={h} rx="8" />
        <text x="12" y="17" class="node-name">
          {name}
        </text>
        <text x="12" y="32" class="node-note">
          {label} · {formatRate(service.red?.rate ?? Number.NaN)} ·{" "}
          {formatPercent(service.red?.errorRatio ?? Number.NaN)} err
        </text>
      </g>
    </a>
  );
}

function Call({
  edge,
  from,
  bends,
  to,
}: {
  edge: Edge;
  from: PositionedNode | undefined;
  bends: Point[];
  to: PositionedNode | undefined;
}) {
  if (!from || !to || from === to) return null;
  const failing = (edge.red?.errorRatio ?? 0) >= 0.05;
  return (
    <path
      class={`edge${failing ? " is-bad" : ""}${edge.asynchronous ? " is-async" : ""}`}
      d={curve(from, bends, to, spacing)}
    >
      <title>
        {edge.client} → {edge.server}: {formatRate(edge.red?.rate ?? Number.NaN)},{" "}
        {formatPercent(edge.red?.errorRatio ?? Number.NaN)} errors, p90 {formatDuration(durationMillis(edge.red?.p90))}
      </title>
    </path>
  );
}
