// Left-to-right layered graph layout, computed by dagre. Import it only from lazily loaded modules.
import { layout as dagreLayout, Graph } from "@dagrejs/dagre";

/** A directed edge between two nodes, identified by name. */
export interface Link {
  client: string;
  server: string;
}

export interface Point {
  x: number;
  y: number;
}

/** A node's center and zero-based layer. */
export interface PositionedNode extends Point {
  layer: number;
}

export interface GraphLayout {
  width: number;
  height: number;
  nodes: Map<string, PositionedNode>;
  /** For each link, the points at which it crosses intermediate layers. Empty for back edges. */
  bends: Point[][];
}

/** Node size and gaps, in pixels. */
export interface Spacing {
  nodeWidth: number;
  nodeHeight: number;
  layerGap: number;
  nodeGap: number;
}

/** Nodes that belong in the first or last layer regardless of their links. */
export type LayerPins = ReadonlyMap<string, "first" | "last">;

/**
 * Positions every node, ignoring self-loops and links to unknown nodes. The result does not depend
 * on input order, so refreshing an unchanged graph does not move it.
 */
export function layout(
  names: readonly string[],
  links: readonly Link[],
  spacing: Spacing,
  pins: LayerPins = new Map(),
): GraphLayout {
  const { nodeWidth, nodeHeight, layerGap, nodeGap } = spacing;
  // Names come from telemetry, so generated IDs keep them apart from dagre's internal node names.
  const ids = new Map([...new Set(names)].sort().map((name, i) => [name, `n${i}`]));
  const graph = new Graph();
  graph.setGraph({ rankdir: "LR", ranksep: layerGap, nodesep: nodeGap, edgesep: 6 });
  for (const id of ids.values()) graph.setNode(id, { width: nodeWidth, height: nodeHeight });

  const edges = links.map(({ client, server }) => {
    const [v, w] = [ids.get(client), ids.get(server)];
    const contradictsPins = pins.get(client) === "last" || pins.get(server) === "first";
    const joinsTwoNodes = v && w && v !== w;
    return joinsTwoNodes && !contradictsPins ? ([v, w] as const) : undefined;
  });

  for (const [v, w] of edges.filter((e) => e !== undefined).sort()) graph.setEdge(v, w, {});

  // dagre has no rank constraints. Heavy edges to invisible anchors hold the pinned nodes in place.
  if (pins.size > 0) {
    const weight = links.length + ids.size;
    for (const anchor of ["first", "last"]) graph.setNode(anchor, { width: 1, height: 1 });
    for (const [name, id] of ids) {
      const pin = pins.get(name);
      if (!graph.inEdges(id)?.length) graph.setEdge("first", id, pin === "first" ? { weight } : { minlen: 2 });
      if (pin === "last") graph.setEdge(id, "last", { weight });
    }
  }

  if (ids.size > 0) dagreLayout(graph);

  // Recompute x from the layer index, so that the anchors take no space.
  const layers: number[] = [...new Set([...ids.values()].map((id) => graph.node(id).x))].sort((a, b) => a - b);

  const position = ({ x, y }: Point): PositionedNode => {
    const layer = layers.indexOf(x);
    return { layer, x: nodeWidth / 2 + layer * (nodeWidth + layerGap), y };
  };

  const nodes = new Map([...ids].map(([name, id]) => [name, position(graph.node(id))]));

  const bends = edges.map((edge) => {
    if (!edge || graph.node(edge[0]).x > graph.node(edge[1]).x) return [];
    const points: Point[] = graph.edge(...edge).points;

    return points
      .slice(1, -1)
      .map(position)
      .filter((p) => p.layer >= 0);
  });

  // dagre's own bounds ignore edge points, which would clip edges routed around the outermost nodes.
  const points = [...nodes.values(), ...bends.flat()];
  const margin = (nodeHeight + nodeGap) / 2;
  const top = Math.min(...points.map((p) => p.y)) - margin;
  for (const p of points) p.y -= top;

  return {
    width: Math.max(0, layers.length * (nodeWidth + layerGap) - layerGap),
    height: Math.max(0, ...points.map((p) => p.y + margin)),
    nodes,
    bends,
  };
}
