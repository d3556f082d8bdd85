import { useMemo, useState } from "preact/hooks";
import { FlowDirection, type FlowEdge, FlowEffect, FlowRole } from "../gen/triflow/ingestion/v1/ingestion_pb";
import { curve } from "../model/curve";
import { connectedLinks, type FlowBox, type FlowDiagram, type FlowLink } from "../model/flow";
import { layout, type Point, type PositionedNode, type Spacing } from "../model/graph";
import { effectLabels, flowDirectionLabels, roleLabels, transformLabels, typeLabels } from "../model/ingestion";
import { formatCount, formatRate } from "../model/number";

const defaultSpacing: Spacing = { nodeWidth: 140, nodeHeight: 40, layerGap: 74, nodeGap: 12 };
const compactSpacing: Spacing = { ...defaultSpacing, nodeHeight: 22, nodeGap: 4 };
const compactThreshold = 40;
const minScale = 0.78; // labels are unreadable below this scale

/** The data flow graph. Hovering over or focusing a node highlights the paths through it. */
export function FlowGraph({
  diagram,
  href,
}: {
  diagram: FlowDiagram;
  /** Returns a node's link target, if any. */
  href: (box: FlowBox) => string | undefined;
}) {
  const { boxes, links, pins } = diagram;
  const spacing = boxes.length > compactThreshold ? compactSpacing : defaultSpacing;
  const [selected, setSelected] = useState("");
  // Recompute the layout only when the topology changes, not on every rate update.
  const topology = JSON.stringify([boxes.map((b) => b.id), links.map((w) => [w.client, w.server])]);

  const graph = useMemo(
    () =>
      layout(
        boxes.map((b) => b.id),
        links,
        spacing,
        pins,
      ),
    [topology],
  );

  const highlighted = useMemo(() => connectedLinks(links, selected), [topology, selected]);
  const highlightedLinks = links.filter((_, i) => highlighted.has(i));
  const hasHighlightedLink = (id: string) => highlightedLinks.some((w) => w.client === id || w.server === id);
  const place = (id: string) => graph.nodes.get(id);
  const width = Math.max(graph.width, spacing.nodeWidth);
  const known = graph.nodes.has(selected);

  return (
    <div class="graph-box">
      <svg
        class={known ? "graph flow is-selected" : "graph flow"}
        width={width + 4}
        height={graph.height}
        style={{ minWidth: `${minScale * width}px` }}
        viewBox={`-2 0 ${width + 4} ${graph.height}`}
      >
        <title>Data flow</title>
        {links.map((w, i) => (
          <FlowLinkPath
            key={`${w.client} ${w.server}`}
            link={w}
            from={place(w.client)}
            bends={graph.bends[i] ?? []}
            to={place(w.server)}
            spacing={spacing}
            labeled={w.rate > 0 && pins.get(w.client) !== "first"}
            highlighted={highlighted.has(i)}
          />
        ))}
        {boxes.map((b) => (
          <Box
            key={b.id}
            box={b}
            position={place(b.id)!}
            spacing={spacing}
            highlighted={b.id === selected || hasHighlightedLink(b.id)}
            href={href(b)}
            onSelect={setSelected}
          />
        ))}
      </svg>
    </div>
  );
}

function Box({
  box,
  position,
  spacing: { nodeWidth: w, nodeHeight: h },
  highlighted,
  href,
  onSelect,
}: {
  box: FlowBox;
  position: PositionedNode;
  spacing: Spacing;
  highlighted: boolean;
  href: string | undefined;
  onSelect: (id: string) => void;
}) {
  const compact = h < defaultSpacing.nodeHeight;
  const maxLength = compact ? 12 : 16;
  const name = box.name.length > maxLength ? `${box.name.slice(0, maxLength - 1)}…` : box.name;
  const label = `${box.name}, ${roleLabels[box.role]}: ${formatRate(box.rate)}, ${formatCount(box.items)} items`;

  const props = {
    class: highlighted ? "flow-box is-highlighted" : "flow-box",
    "data-row": true,
    onPointerEnter: () => onSelect(box.id),
    onPointerLeave: () => onSelect(""),
    onFocus: () => onSelect(box.id),
    onBlur: () => onSelect(""),
  };

  const content = (
    <g transform={`translate(${position.x - w / 2} ${position.y - h / 2})`}>
      <rect
        class={`node is-${roleLabels[box.role]}`}
        width={w}
        height={h}
        rx={box.role === FlowRole.STAGE ? 3 : Math.min(8, h / 2)}
      />
      <text x="12" y={compact ? 15 : 17} class="node-name">
        {name}
      </text>
      <text x={compact ? w - 8 : 12} y={compact ? 15 : 32} class="node-note" text-anchor={compact ? "end" : "start"}>
        {formatRate(box.rate)}
        {!compact && ` · ${formatCount(box.items)} items`}
      </text>
    </g>
  );

  if (href) {
    return (
      <a href={href} {...props}>
        <title>{label}</title>
        {content}
      </a>
    );
  }

  return (
    // biome-ignore lint/a11y/noInteractiveElementToNoninteractiveRole: focus only highlights paths
    <g role="img" tabIndex={0} {...props}>
      <title>{label}</title>
      {content}
    </g>
  );
}

const effectClasses: Record<FlowEffect, string> = {
  [FlowEffect.UNSPECIFIED]: "",
  [FlowEffect.LOSSLESS]: "",
  [FlowEffect.LOSSY]: " is-lossy",
  [FlowEffect.ENRICHING]: " is-enriching",
};

const directionClasses: Record<FlowDirection, string> = {
  [FlowDirection.UNSPECIFIED]: "",
  [FlowDirection.FORWARD]: "",
  [FlowDirection.REVERSE]: " is-reverse",
  [FlowDirection.LATERAL]: " is-lateral",
};

function FlowLinkPath({
  link,
  from,
  bends,
  to,
  spacing,
  labeled,
  highlighted,
}: {
  link: FlowLink;
  from: PositionedNode | undefined;
  bends: Point[];
  to: PositionedNode | undefined;
  spacing: Spacing;
  /** Whether to show the rate. Producers show it on the node instead. */
  labeled: boolean;
  highlighted: boolean;
}) {
  if (!from || !to || from === to) return null;
  const first = link.edges[0]!;
  const next = bends[0] ?? to;
  const middle = { x: (from.x + next.x) / 2, y: (from.y + next.y) / 2 };

  return (
    <g
      class={`flow-link${effectClasses[link.effect]}${directionClasses[first.direction]}${link.rate > 0 ? "" : " is-idle"}${highlighted ? " is-highlighted" : ""}`}
    >
      <title>{link.edges.map(edgeText).join("\n")}</title>
      <path
        class="edge"
        stroke-width={strokeWidth(link.rate)}
        d={`${curve(from, bends, to, spacing)}m-6 -4l6 4l-6 4`}
      />
      {labeled && (
        <text text-anchor="middle">
          <tspan x={middle.x} y={middle.y - 3}>
            {formatRate(link.rate)}
          </tspan>
          {link.effect !== FlowEffect.LOSSLESS && (
            <tspan x={middle.x} y={middle.y + 8}>
              {effectLabels[link.effect]}
            </tspan>
          )}
        </text>
      )}
    </g>
  );
}

/** Scales logarithmically from 1.2 px when idle to 5 px at 100,000 items per second. */
function strokeWidth(rate: number): number {
  return 1.2 + Math.min(3.8, Math.log10(1 + Math.max(0, rate)) * 0.76);
}

/** Formats an edge: "spans: 12.5/s, 3 000 since startup, filter, lossy, forward". */
export function edgeText(e: FlowEdge): string {
  return [
    `${typeLabels[e.type]}: ${formatRate(e.itemsPerSecond)}`,
    `${formatCount(e.items)} since startup`,
    transformLabels[e.transform],
    effectLabels[e.effect],
    flowDirectionLabels[e.direction][0],
  ].join(", ");
}

export function FlowLegend() {
  const line = (modifier: string, name: string) => (
    <li key={name}>
      <svg class="flow" viewBox="0 0 30 10" width="30" height="10" aria-hidden="true" focusable="false">
        <g class={`flow-link${modifier}`}>
          <path class="edge" stroke-width="2" d="M1 5H29" />
        </g>
      </svg>
      {name}
    </li>
  );

  return (
    <ul class="legend">
      {[FlowEffect.LOSSLESS, FlowEffect.ENRICHING, FlowEffect.LOSSY].map((e) =>
        line(effectClasses[e], effectLabels[e]),
      )}
      {[FlowDirection.FORWARD, FlowDirection.REVERSE, FlowDirection.LATERAL].map((d) =>
        line(directionClasses[d], `${flowDirectionLabels[d][0]}, ${flowDirectionLabels[d][1]}`),
      )}
    </ul>
  );
}
