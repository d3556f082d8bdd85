// The service graph and its data, which the map and the list of services share.

import { useMemo, useRef } from "preact/hooks";
import { assembly, diagnosis } from "../api";
import { lazy } from "../components/lazy";
import { Section } from "../components/page";
import { IncrementalList } from "../components/paged";
import { Empty } from "../components/states";
import { type Edge, type Service, StatisticsView } from "../gen/triflow/assembly/v1/assembly_pb";
import { HealthState, type Incident, IncidentState, type ServiceState } from "../gen/triflow/diagnosis/v1/diagnosis_pb";
import type { Identity } from "../gen/triflow/diagnosis/v1/diff_pb";
import { causeHeading, isOnPath } from "../model/incident";
import { healthLabels, type Tone } from "../model/labels";
import { maxNodes, neighborhood } from "../model/map";
import { addCauses, causeOf, identify, withoutNode } from "../model/map-causes";
import { refreshMillis, searchTimes, statisticsTimes } from "../model/range";
import { serviceHref, serviceLabel } from "../model/service";
import { type Mark, viewOf } from "../model/view";
import { type QueryResult, useQuery } from "../query";
import type { PageRange } from "../range";
import { href } from "../router";
import { incidentHref } from "./incident/links";
import { IncidentList } from "./incidents/list";

const ServiceGraph = lazy("service graph", async () => (await import("../components/graph")).ServiceGraph);

/** A service or call with at least this error ratio counts as failing. */
const minFailingRatio = 0.05;

export interface MapData {
  services: Service[];
  edges: Edge[];
  incidents: Incident[];
  /** The current health, which is unknown for a range in the past. */
  health: Map<string, ServiceState>;
}

/**
 * Returns a function that reads the identities of the causes of some incidents, which are sorted newest first. The
 * identity table is expensive, so the function keeps its latest result.
 */
function useCauseIdentities() {
  const latest = useRef({ key: "", identities: [] as Identity[] });

  return async (incidents: Incident[], signal: AbortSignal): Promise<Identity[]> => {
    if (incidents.length === 0) return [];

    const key = JSON.stringify(incidents.map((i) => [i.id, causeOf(i)]));

    if (key !== latest.current.key) {
      // Without the table, each cause has a node of its own until the next refresh.
      const table = await diagnosis.listIdentities({ endTime: incidents[0]!.lastTime }, { signal }).catch(() => {});
      if (!table) return [];

      const causes = new Set(incidents.map(causeOf));
      latest.current = { key, identities: table.identities.filter((identity) => causes.has(identity.id)) };
    }

    return latest.current.identities;
  };
}

/** Loads the graph with the open incidents or, for a range in the past, with those of that range. */
export function useMap(range: PageRange): QueryResult<MapData> {
  const current = range.to === "now";
  const identifyCauses = useCauseIdentities();
  const refresh = { intervalMillis: refreshMillis(range, 5000) };

  // The graph does not wait for the states, which take longer when a large system is first listed.
  const listed = useQuery(
    current ? "states" : "",
    (signal) => diagnosis.listServiceStates({}, { signal }),
    refresh,
  ).data;

  const graph = useQuery(
    `graph ${range.key}`,
    async (signal) => {
      const now = Date.now();
      const filter = current ? { state: IncidentState.OPEN } : searchTimes(range, now);

      const [{ services, edges }, { incidents }] = await Promise.all([
        assembly.getGraph({ ...statisticsTimes(range, now), view: StatisticsView.BASIC }, { signal }),
        diagnosis.listIncidents(filter, { signal }),
      ]);

      const identities = await identifyCauses(withoutNode(incidents, services), signal);

      return { ...identities.reduce(identify, { services, edges }), incidents };
    },
    refresh,
  );

  const data = useMemo(
    () => graph.data && { ...graph.data, health: new Map(listed?.states.map((s) => [s.serviceId, s])) },
    [graph.data, listed],
  );

  return { ...graph, data };
}

const isCause = (data: MapData, id: string) => data.incidents.some((i) => causeOf(i) === id);

export function stateOf({ incidents, health }: MapData, id: string): [Tone, string] {
  const caused = incidents.find((i) => causeOf(i) === id);
  if (caused) return ["bad", caused.feedback ? "Root cause" : viewOf(caused).certaintyLabel || causeHeading(caused)];
  if (incidents.some((i) => i.serviceIds.includes(id))) return ["warn", "Affected"];
  return health.size > 0 ? healthLabels[health.get(id)?.state ?? HealthState.UNSPECIFIED] : ["off", ""];
}

/** Orders services by state, then by error rate, then by request rate. */
export function byImportance(data: MapData): Service[] {
  const severity = new Map(
    data.services.map(({ id }) => [id, ["warn", "bad"].indexOf(stateOf(data, id)[0]) + Number(isCause(data, id))]),
  );

  // The other keys are coarse, so that the order rarely changes.
  const failing = (s: Service) => Number((s.red?.errorRatio ?? 0) >= minFailingRatio);
  const magnitude = (s: Service) => Math.round(Math.log10(s.red?.rate || 1e-9));

  return data.services.toSorted(
    (a, b) => severity.get(b.id)! - severity.get(a.id)! || failing(b) - failing(a) || magnitude(b) - magnitude(a),
  );
}

const toLink = (e: Edge) => ({ client: e.clientId, server: e.serverId });

/** Returns the IDs of the services to draw, and how they were selected. */
function select(data: MapData, ranked: string[], focus: string, depth: number): [Set<string>, string] {
  const links = data.edges.map(toLink);
  if (focus) return [neighborhood(ranked, links, [focus], depth), `callers and dependencies of ${serviceLabel(focus)}`];
  if (ranked.length <= maxNodes) return [new Set(ranked), ""];
  const paths = data.incidents.flatMap((i) => [causeOf(i) ?? "", ...(i.causes[0]?.propagationPath ?? [])]);
  const seeds = [...new Set(paths)].filter((id) => ranked.includes(id));
  if (seeds.length > 0) return [neighborhood(ranked, links, seeds, Infinity), "root causes and their neighbors"];
  return [neighborhood(ranked, links, ranked.slice(0, 3), Infinity), "failing or busy services and their neighbors"];
}

/** The incidents that the graph shows, one line each. */
export function MapIncidents({ incidents }: { incidents: Incident[] }) {
  if (incidents.length === 0) return null;

  return (
    <Section title="Incidents" flush>
      <IncrementalList rows={incidents} step={5}>
        {(rows) => <IncidentList label="Incidents" incidents={rows} />}
      </IncrementalList>
    </Section>
  );
}

export function Graph({ data: loaded, focus = "", depth = 1 }: { data: MapData; focus?: string; depth?: number }) {
  const data = { ...loaded, ...addCauses(loaded, loaded.incidents) };
  const ranked = byImportance(data).map((s) => s.id);

  // Statistics change with every refresh, and selecting again each time would rearrange the graph. New calls of the
  // focused service, and any new call in a small system, must appear.
  const isLarge = ranked.length > maxNodes;
  const watched = data.edges.filter((e) => !isLarge || e.clientId === focus || e.serverId === focus).map(toLink);
  const basis = JSON.stringify([focus, depth, data.incidents.map(causeOf), isLarge, watched]);
  const [kept, selection] = useMemo(() => select(data, ranked, focus, depth), [basis]);
  const shown = new Set(ranked.filter((id) => !selection || kept.has(id)));

  const nodeState = (id: string) => {
    const [tone, label] = stateOf(data, id);
    const callsHidden = (e: Edge) => e.clientId === id && !shown.has(e.serverId);
    const isCalledByHidden = (e: Edge) => e.serverId === id && !shown.has(e.clientId);
    const hiddenNeighbors = data.edges.filter((e) => callsHidden(e) || isCalledByHidden(e)).length;
    return { tone, label, isCause: isCause(data, id), hiddenNeighbors };
  };

  const markOf = (e: Edge): Mark => {
    if ((e.red?.errorRatio ?? 0) >= minFailingRatio) return "failed";

    const incident = data.incidents.find((i) => isOnPath(i.causes[0]?.propagationPath ?? [], toLink(e)));
    if (!incident) return "usual";
    return incident.impact?.harm === "slow" ? "slow" : "failed";
  };

  // A cause that no span names need not have a service page.
  const nodeHref = (id: string) => {
    const caused = withoutNode(data.incidents, loaded.services).find((i) => causeOf(i) === id);
    return href(caused ? incidentHref(caused.id) : serviceHref(id));
  };

  // The graph limits the neighbors of the focused service too. Its page lists all of them.
  const focusHref = (id: string) => (id === focus ? href(serviceHref(id)) : href("/map", { focus: id }));

  return (
    <Section
      title="Service graph"
      flush
      note={`${selection ? `${shown.size} of ${ranked.length} services: ${selection}. ` : ""}Red calls fail, amber calls carry a delay, and dashed calls are asynchronous.`}
      actions={
        selection &&
        location.pathname !== "/map" && (
          <a class="text-action" href={href("/map")}>
            All services
          </a>
        )
      }
    >
      {ranked.length === 0 ? (
        <Empty title="No calls in this time range" />
      ) : (
        <ServiceGraph
          services={data.services.filter((s) => shown.has(s.id))}
          edges={data.edges.filter((e) => shown.has(e.clientId) && shown.has(e.serverId))}
          stateOf={nodeState}
          markOf={markOf}
          href={nodeHref}
          focusHref={focusHref}
          focus={focus}
        />
      )}
    </Section>
  );
}
