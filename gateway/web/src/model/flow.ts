// View model of the data flow graph. Collapses small producers and merges parallel edges.

import { type FlowEdge, FlowEffect, type FlowNode, FlowRole } from "../gen/triflow/ingestion/v1/ingestion_pb";
import type { LayerPins, Link } from "./graph";

export interface FlowBox {
  id: string;
  name: string;
  role: FlowRole;
  /** Items per second and items since startup: outgoing for producers, incoming for other nodes. */
  rate: number;
  items: bigint;
}

/** One or more edges between the same two boxes. client and server are box IDs. */
export interface FlowLink extends Link {
  edges: FlowEdge[];
  rate: number;
  /** The strongest effect among the edges: lossy, then enriching, then lossless. */
  effect: FlowEffect;
}

/** The graph before layout. */
export interface FlowDiagram {
  boxes: FlowBox[];
  links: FlowLink[];
  /** Pins producers to the first layer and sinks to the last. */
  pins: LayerPins;
  /** The collapsed producers, by descending item count. */
  collapsed: FlowBox[];
}

/** ID of the box for collapsed producers. It sorts after all server-assigned IDs. */
export const collapsedId = "~others";

/** Builds a diagram with at most maxProducers producer boxes, collapsing the smallest into one. */
export function buildFlowDiagram(
  nodes: readonly FlowNode[],
  edges: readonly FlowEdge[],
  maxProducers: number,
): FlowDiagram {
  const boxes = new Map<string, FlowBox>();
  for (const n of nodes) if (!boxes.has(n.id)) boxes.set(n.id, box(n.id, n.name, n.role));
  for (const e of edges) countEdge(boxes, e);
  const collapsed = collapseProducers(boxes, maxProducers);
  const small = new Set(collapsed.map((b) => b.id));
  const links = new Map<string, FlowLink>();
  for (const e of edges) {
    const [client, server] = [small.has(e.from) ? collapsedId : e.from, e.to];
    if (!boxes.has(client) || !boxes.has(server)) continue;
    const key = JSON.stringify([client, server]);
    const link = links.get(key) ?? { client, server, edges: [], rate: 0, effect: FlowEffect.UNSPECIFIED };
    links.set(key, link);
    link.edges.push(e);
    link.rate += e.itemsPerSecond;
    if (weight(e.effect) > weight(link.effect)) link.effect = e.effect;
  }

  const pins = new Map<string, "first" | "last">();
  for (const b of boxes.values()) {
    if (b.role === FlowRole.PRODUCER) pins.set(b.id, "first");
    if (b.role === FlowRole.SINK) pins.set(b.id, "last");
  }

  return { boxes: [...boxes.values()], links: [...links.values()], pins, collapsed };
}

/** Returns the indexes of all links upstream or downstream of a box. */
export function connectedLinks(links: readonly FlowLink[], id: string): Set<number> {
  const found = new Set<number>();

  const walk = (from: "client" | "server", to: "client" | "server") => {
    const seen = new Set([id]);
    for (const node of seen)
      links.forEach((w, i) => {
        if (w[from] !== node) return;
        found.add(i);
        seen.add(w[to]);
      });
  };

  walk("client", "server");
  walk("server", "client");
  return found;
}

function box(id: string, name: string, role: FlowRole): FlowBox {
  return { id, name, role, rate: 0, items: 0n };
}

function countEdge(boxes: Map<string, FlowBox>, e: FlowEdge) {
  const [from, to] = [boxes.get(e.from), boxes.get(e.to)];
  if (from?.role === FlowRole.PRODUCER) add(from, e.itemsPerSecond, e.items);
  if (to && to.role !== FlowRole.PRODUCER) add(to, e.itemsPerSecond, e.items);
}

function add(b: FlowBox, rate: number, items: bigint) {
  b.rate += rate;
  b.items += items;
}

/**
 * Replaces the smallest producers with one box and returns them. Ranks by item count because rates
 * fluctuate.
 */
function collapseProducers(boxes: Map<string, FlowBox>, limit: number): FlowBox[] {
  const producers = [...boxes.values()].filter((b) => b.role === FlowRole.PRODUCER);
  if (producers.length <= limit) return [];
  producers.sort((a, b) => Number(b.items - a.items) || (a.id < b.id ? -1 : 1));
  const small = producers.slice(limit - 1);
  const rest = box(collapsedId, `${small.length} more`, FlowRole.PRODUCER);
  for (const b of small) {
    add(rest, b.rate, b.items);
    boxes.delete(b.id);
  }

  boxes.set(collapsedId, rest);
  return small;
}

function weight(e: FlowEffect): number {
  return [FlowEffect.UNSPECIFIED, FlowEffect.LOSSLESS, FlowEffect.ENRICHING, FlowEffect.LOSSY].indexOf(e);
}
