// Gives the cause of each incident a node in the service graph, which knows only the names that spans use.

import { create } from "@bufbuild/protobuf";
import { type Edge, EdgeSchema, NodeKind, type Service, ServiceSchema } from "../gen/triflow/assembly/v1/assembly_pb";
import type { Incident } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { Identity } from "../gen/triflow/diagnosis/v1/diff_pb";
import { parseServiceId } from "./service";

export interface ServiceGraph {
  services: Service[];
  edges: Edge[];
}

export const causeOf = (i: Incident): string | undefined => i.feedback?.serviceId ?? i.causes[0]?.serviceId;

/** Returns the incidents whose cause has no node. */
export function withoutNode(incidents: Incident[], services: Service[]): Incident[] {
  const ids = new Set(services.map((s) => s.id));
  return incidents.filter((i) => causeOf(i) && !ids.has(causeOf(i)!));
}

/** Directs the calls that reach an entity under another name to a node with its ID. The entity must have no node. */
export function identify({ services, edges }: ServiceGraph, { id, aliases, unaddressedCalls }: Identity): ServiceGraph {
  const isUnaddressed = (e: Edge) =>
    unaddressedCalls.some((c) => c.clientId === e.clientId && c.serverId === e.serverId);

  // An alias with spans of its own keeps its node, and so its calls.
  const dependencies = new Set(services.filter((s) => s.kind !== NodeKind.SERVICE).map((s) => s.id));
  const hasAlias = (e: Edge) => dependencies.has(e.serverId) && aliases.some((alias) => alias.name === e.serverId);

  const moved = edges.filter((e) => isUnaddressed(e) || hasAlias(e));
  const [busiest] = moved.toSorted((a, b) => (b.red?.rate ?? 0) - (a.red?.rate ?? 0));
  if (!busiest) return { services, edges };

  // The calls of another client to the same node may reach another store.
  const kept = edges.filter((e) => !moved.includes(e));
  const isUsed = (node: string) => kept.some((e) => e.serverId === node || e.clientId === node);
  const isReplaced = (s: Service) => moved.some((e) => e.serverId === s.id) && !isUsed(s.id);

  const former = services.find((s) => s.id === busiest.serverId);
  const { name } = parseServiceId(id);
  const kind = isUnaddressed(busiest) ? NodeKind.DATABASE : former?.kind;
  const node = create(ServiceSchema, { id, name, kind, red: former && isReplaced(former) ? former.red : busiest.red });

  // A client has one edge to the node, even if it uses several names.
  const redirected = [...Map.groupBy(moved, (e) => e.clientId).values()].map((calls) => ({
    ...calls.reduce((a, b) => ((b.red?.rate ?? 0) > (a.red?.rate ?? 0) ? b : a)),
    serverId: id,
    server: name,
  }));

  return { services: [...services.filter((s) => !isReplaced(s)), node], edges: [...kept, ...redirected] };
}

/** Adds a node for each cause that no span names, such as a host, with an edge from the first service that it harms. */
export function addCauses(graph: ServiceGraph, incidents: Incident[]): ServiceGraph {
  const services = [...graph.services];
  const edges = [...graph.edges];

  for (const [id, caused] of Map.groupBy(withoutNode(incidents, graph.services), (i) => causeOf(i)!)) {
    services.push(create(ServiceSchema, { id, name: parseServiceId(id).name, kind: NodeKind.EXTERNAL }));

    const paths = caused.map((i) => i.causes[0]?.propagationPath ?? []).filter((path) => path[0] === id);
    const clients = graph.services.filter((s) => paths.some((path) => path[1] === s.id));
    edges.push(...clients.map((client) => create(EdgeSchema, { clientId: client.id, serverId: id })));
  }

  return { services, edges };
}
