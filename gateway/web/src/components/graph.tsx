import { useId, useMemo } from "preact/hooks";
import type { Edge, Service } from "../gen/triflow/assembly/v1/assembly_pb";
import { curve } from "../model/curve";
import { layout, type Point, type Spacing } from "../model/graph";
import { nodeIcons, nodeLabels, type Tone } from "../model/labels";
import { formatPercent, formatRate } from "../model/number";
import { serviceLabel } from "../model/service";
import { durationMillis, formatDuration } from "../model/time";
import type { Mark } from "../model/view";
import { Icon } from "./icons";
import { ZoomPane } from "./zoom-pane";
import "./graph.css";

/** The width of a node fits the longest name, up to this many characters. */
const maxNameLength = 30;
const characterWidth = 7.5;

/** How a node is drawn. */
export interface NodeState {
  tone: Tone;
  label: string;
  isCause: boolean;
  /** The number of its callers and dependencies that are not drawn. */
  hiddenNeighbors: number;
}

/** The service dependency graph. If anything is harmed, the rest is dimmed. Each node links to its service page. */
export function ServiceGraph({
  services,
  edges,
  stateOf,
  markOf,
  href,
  focusHref,
  focus,
}: {
  services: Service[];
  edges: Edge[];
  stateOf: (id: string) => NodeState;
  /** Returns "failed" or "slow" for a harmed call. */
  markOf: (edge: Edge) => Mark;
  href: (id: string) => string;
  /** Returns the URL of the map of the neighbors of a node. */
  focusHref: (id: string) => string;
  /** The service to outline. */
  focus: string;
}) {
  const arrowId = useId();
  const isAmbiguous = (s: Service) => services.some((other) => other !== s && other.name === s.name);

  const nodes = services.map((s) => ({
    service: s,
    name: isAmbiguous(s) ? serviceLabel(s.id) : s.name,
    ...stateOf(s.id),
  }));

  const longestName = Math.min(maxNameLength, Math.max(17, ...nodes.map((n) => n.name.length)));

  const spacing = {
    nodeWidth: 54 + Math.ceil(longestName * characterWidth),
    nodeHeight: 58,
    layerGap: 64,
    nodeGap: 18,
  };

  const ids = services.map((s) => s.id);
  const links = edges.map((e) => ({ client: e.clientId, server: e.serverId }));
  // Recompute the layout only when the topology changes, not on every refresh.
  const topology = JSON.stringify([ids, links, spacing]);
  const graph = useMemo(() => layout(ids, links, spacing), [topology]);

  const calls = edges
    .map((edge, i) => ({ edge, mark: markOf(edge), bends: graph.bends[i]! }))
    .filter(({ edge }) => edge.clientId !== edge.serverId)
    .sort((a, b) => Number(a.mark !== "usual") - Number(b.mark !== "usual")); // harmed calls are on top

  const harmed = new Set(calls.filter((c) => c.mark !== "usual").flatMap((c) => [c.edge.clientId, c.edge.serverId]));
  for (const n of nodes) if (n.tone === "bad" || n.tone === "warn") harmed.add(n.service.id);

  const center = graph.nodes.get(focus || (nodes.find((n) => n.isCause)?.service.id ?? [...harmed][0] ?? ""));

  return (
    <ZoomPane
      label="Service graph"
      width={graph.width}
      height={graph.height}
      center={center}
      subject={`${ids} ${focus}`}
    >
      <g class={harmed.size > 0 ? "graph has-harm" : "graph"}>
        {["usual", "slow", "failed"].map((mark) => (
          <marker
            key={mark}
            id={`${arrowId}-${mark}`}
            class={`mark-${mark}`}
            markerUnits="userSpaceOnUse"
            markerWidth="9"
            markerHeight="9"
            refX="8"
            refY="4.5"
            orient="auto"
          >
            <path d="M0 .5 9 4.5 0 8.5Z" />
          </marker>
        ))}
        {calls.map(({ edge, mark, bends }) => (
          <path
            key={`${edge.clientId} ${edge.serverId}`}
            class={`call mark-${mark}${edge.asynchronous ? " is-async" : ""}`}
            d={curve(graph.nodes.get(edge.clientId)!, bends, graph.nodes.get(edge.serverId)!, spacing)}
            marker-end={`url(#${arrowId}-${mark})`}
          >
            <title>{describeCall(edge)}</title>
          </path>
        ))}
        {calls
          .filter(({ mark, edge }) => (mark === "slow" && edge.red) || (mark === "failed" && edge.red?.errorRatio))
          .map(({ edge, mark, bends }) => {
            const from = graph.nodes.get(edge.clientId)!;
            const next = bends[0] ?? graph.nodes.get(edge.serverId)!;

            return (
              <text
                key={`${edge.clientId} ${edge.serverId}`}
                class={`call-figure mark-${mark}`}
                x={(from.x + next.x) / 2 - 3}
                y={(from.y + next.y) / 2 - 7}
              >
                {mark === "failed"
                  ? `${formatPercent(edge.red?.errorRatio ?? 0)} fail`
                  : formatDuration(durationMillis(edge.red?.p90))}
              </text>
            );
          })}
        {nodes.map((node) => (
          <Node
            key={node.service.id}
            {...node}
            href={href(node.service.id)}
            focusHref={focusHref(node.service.id)}
            isFocused={node.service.id === focus}
            isHarmed={harmed.has(node.service.id)}
            position={graph.nodes.get(node.service.id)!}
            spacing={spacing}
          />
        ))}
      </g>
    </ZoomPane>
  );
}

function Node({
  service,
  name,
  tone,
  label,
  isCause,
  hiddenNeighbors,
  isFocused,
  isHarmed,
  href,
  focusHref,
  position,
  spacing: { nodeWidth: w, nodeHeight: h },
}: NodeState &
  Record<"name" | "href" | "focusHref", string> &
  Record<"isFocused" | "isHarmed", boolean> & { service: Service; position: Point; spacing: Spacing }) {
  const { rate = Number.NaN, errorRatio = Number.NaN, p90 } = service.red ?? {};
  const classes = ["map-node", `is-${tone}`, isCause && "is-cause", isFocused && "is-focused", isHarmed && "is-harmed"];
  const showsState = tone === "bad" || tone === "warn";

  return (
    <g class={classes.filter(Boolean).join(" ")} transform={`translate(${position.x - w / 2} ${position.y - h / 2})`}>
      <a href={href} data-row>
        <title>{[serviceLabel(service.id), nodeLabels[service.kind], label].filter(Boolean).join(", ")}</title>
        <rect class="map-box" width={w} height={h} rx="10" />
        <rect class="map-tile" x="9" y={h / 2 - 14} width="28" height="28" rx="8" />
        <g transform={`translate(15 ${h / 2 - 8})`}>
          <Icon name={nodeIcons[service.kind]} />
        </g>
        <text x="45" y="19" class="map-name">
          {name.length > maxNameLength ? `${name.slice(0, maxNameLength - 1)}…` : name}
        </text>
        <text x="45" y="34">
          {rate > 0 && `${formatRate(rate)} · p90 ${formatDuration(durationMillis(p90))}`}
          {rate === 0 && "No requests"}
          {!service.red && "No spans"}
        </text>
        <text x="45" y="48" class={showsState ? "map-state" : undefined}>
          {showsState && `${label}${isCause || !errorRatio ? "" : " · "}`}
          {showsState
            ? !isCause && errorRatio > 0 && `${formatPercent(errorRatio)} fail`
            : rate > 0 && `${formatPercent(errorRatio)} errors`}
        </text>
      </a>
      {hiddenNeighbors > 0 && (
        <a class="map-more" href={focusHref} aria-label={`${hiddenNeighbors} more: show the neighbors of ${name}`}>
          <title>Show the neighbors of {name}</title>
          <rect x={w - 66} y="-9" width="60" height="18" rx="9" />
          <text x={w - 36} y="4">
            {hiddenNeighbors} more
          </text>
        </a>
      )}
    </g>
  );
}

function describeCall({ clientId, serverId, red, transit, connectionWait }: Edge): string {
  const figures = [
    red ? formatRate(red.rate) : "no spans",
    red && `${formatPercent(red.errorRatio)} errors`,
    red && `p90 ${formatDuration(durationMillis(red.p90))}`,
    transit && `network and queueing p90 ${formatDuration(durationMillis(transit.p90))}`,
    connectionWait && `connection wait p90 ${formatDuration(durationMillis(connectionWait.p90))}`,
  ];

  return `${serviceLabel(clientId)} → ${serviceLabel(serverId)}: ${figures.filter(Boolean).join(", ")}`;
}
