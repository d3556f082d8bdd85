import { useEffect, useMemo, useRef } from "preact/hooks";
import type { Edge, Service } from "../gen/triflow/assembly/v1/assembly_pb";
import { curve } from "../model/curve";
import { layout, type Point, type PositionedNode } from "../model/graph";
import { nodeLabels, type Tone } from "../model/labels";
import { formatPercent, formatRate } from "../model/number";
import { serviceLabel } from "../model/service";
import { durationMillis, formatDuration } from "../model/time";

const spacing = { nodeWidth: 184, nodeHeight: 54, layerGap: 36, nodeGap: 14 };

/** A wide graph shrinks to this scale before it scrolls. */
const minScale = 0.72;

/** The service dependency graph. Each node links to its service page. */
export function ServiceGraph({
  services,
  edges,
  state,
  href,
  highlight,
  hiddenNeighbors,
  focus,
}: {
  services: Service[];
  edges: Edge[];
  state: (id: string) => [Tone, string];
  href: (id: string) => string;
  /** Selects the calls to emphasize. */
  highlight: (edge: Edge) => boolean;
  /** Counts the callers and dependencies that are not drawn. */
  hiddenNeighbors?: (id: string) => number;
  /** The service to outline and scroll to. */
  focus?: string;
}) {
  const ids = services.map((s) => s.id);
  const links = edges.map((e) => ({ client: e.clientId, server: e.serverId }));
  // Recompute the layout only when the topology changes, not on every refresh.
  const topology = JSON.stringify([ids, links]);
  const graph = useMemo(() => layout(ids, links, spacing), [topology]);
  const box = useRef<HTMLDivElement>(null);
  useEffect(
    () => void box.current?.querySelector(".is-focused")?.scrollIntoView({ block: "center", inline: "center" }),
    [focus],
  );
  const place = (id: string) => graph.nodes.get(id);
  const isAmbiguous = (s: Service) => services.some((other) => other !== s && other.name === s.name);
  const width = Math.max(graph.width, spacing.nodeWidth);

  return (
    <div class="graph-box" ref={box}>
      <svg
        class="graph is-scaled"
        style={{ minWidth: `${minScale * width}px` }}
        width={width + 4}
        height={graph.height}
        viewBox={`-2 0 ${width + 4} ${graph.height}`}
      >
        <title>Service graph</title>
        {edges.map((e, i) => (
          <Call
            key={`${e.clientId} ${e.serverId}`}
            edge={e}
            highlighted={highlight(e)}
            from={place(e.clientId)}
            bends={graph.bends[i]!}
            to={place(e.serverId)}
          />
        ))}
        {services.map((s) => (
          <Node
            key={s.id}
            href={href(s.id)}
            service={s}
            hidden={hiddenNeighbors?.(s.id) ?? 0}
            focused={s.id === focus}
            label={isAmbiguous(s) ? serviceLabel(s.id) : s.name}
            position={place(s.id)!}
            state={state(s.id)}
          />
        ))}
      </svg>
    </div>
  );
}

function Node({
  service,
  hidden,
  focused,
  label: fullName,
  href,
  position,
  state: [tone, label],
}: {
  service: Service;
  hidden: number;
  focused: boolean;
  label: string;
  href: string;
  position: PositionedNode;
  state: [Tone, string];
}) {
  const { nodeWidth: w, nodeHeight: h } = spacing;
  const name = fullName.length > 20 ? `${fullName.slice(0, 19)}…` : fullName;

  return (
    <a href={href} class={focused ? "is-focused" : undefined} data-row>
      <title>{`${serviceLabel(service.id)}, ${nodeLabels[service.kind]}`}</title>
      <g transform={`translate(${position.x - w / 2} ${position.y - h / 2})`}>
        <rect class={`node tone-${tone}`} width={w} height={h} rx="8" />
        {hidden > 0 && (
          <text x={w - 6} y="46" text-anchor="end" class="node-note">
            <title>{`Neighbors that are not drawn: ${hidden}`}</title>+{hidden}
          </text>
        )}
        <text x="12" y="17" class="node-name">
          {name}
        </text>
        <text x="12" y="32" class="node-note">
          {formatPercent(service.red?.errorRatio ?? Number.NaN)} errors · p90{" "}
          {formatDuration(durationMillis(service.red?.p90))}
        </text>
        <text x="12" y="46" class="node-note">
          {formatRate(service.red?.rate ?? Number.NaN)}
          {label && " · "}
          <tspan class={tone === "bad" ? "strong" : undefined}>{label}</tspan>
        </text>
      </g>
    </a>
  );
}

function Call({
  edge,
  highlighted,
  from,
  bends,
  to,
}: {
  edge: Edge;
  highlighted: boolean;
  from: PositionedNode | undefined;
  bends: Point[];
  to: PositionedNode | undefined;
}) {
  if (!from || !to || from === to) return null;

  return (
    <path
      class={`edge${highlighted ? " is-bad" : ""}${edge.asynchronous ? " is-async" : ""}`}
      d={curve(from, bends, to, spacing)}
    >
      <title>
        {serviceLabel(edge.clientId)} → {serviceLabel(edge.serverId)}: {formatRate(edge.red?.rate ?? Number.NaN)},{" "}
        {formatPercent(edge.red?.errorRatio ?? Number.NaN)} errors, p90 {formatDuration(durationMillis(edge.red?.p90))}
        {edge.transit && `, network and queueing p90 ${formatDuration(durationMillis(edge.transit.p90))}`}
        {edge.connectionWait && `, connection wait p90 ${formatDuration(durationMillis(edge.connectionWait.p90))}`}
      </title>
    </path>
  );
}
