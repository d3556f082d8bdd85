import { assembly } from "../../api";
import { ServiceGraph } from "../../components/graph";
import { QueryView } from "../../components/states";
import type { Edge } from "../../gen/triflow/assembly/v1/assembly_pb";
import type { Cause, Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { causeHeading, causeScope, faultLabel, isDoubtful, isOnPath, mapServices } from "../../model/incident";
import type { Tone } from "../../model/labels";
import { parseServiceId, serviceHref, serviceLabel, serviceQualifiers } from "../../model/service";
import { timestamp } from "../../model/time";
import { useQuery } from "../../query";
import { hrefDuring, incidentRange, ServiceLinkDuring } from "./links";

const toLink = (e: Edge) => ({ client: e.clientId, server: e.serverId });

/** The services from the cause to the outermost affected one. */
export function PropagationPath({ cause, incident }: { cause: Cause; incident: Incident }) {
  const path = cause.propagationPath.length > 0 ? cause.propagationPath : [cause.serviceId];
  const origin = isDoubtful(incident) ? "is-possible" : "is-cause";

  // Qualifiers are shown where they differ from those of the previous service.
  const label = (id: string, i: number) =>
    i > 0 && serviceQualifiers(id) === serviceQualifiers(path[i - 1]!) ? parseServiceId(id).name : serviceLabel(id);

  return (
    <ol class="propagation" aria-label="Propagation path">
      {path.map((id, i) => (
        <li key={id}>
          <a class={i === 0 ? origin : undefined} href={hrefDuring(incident, serviceHref(id))}>
            <strong>{label(id, i)}</strong>
            <span>{i === 0 ? [faultLabel(cause), causeScope(cause)].filter(Boolean).join(" · ") : "affected"}</span>
          </a>
        </li>
      ))}
    </ol>
  );
}

/** The number of affected services that are shown without unfolding. */
const visibleServices = 6;

/** The affected services that are not on the propagation path. */
export function AffectedServices({ incident }: { incident: Incident }) {
  const [cause] = incident.causes;
  const others = incident.serviceIds.filter((id) => id !== cause?.serviceId && !cause?.propagationPath.includes(id));
  const links = others.map((id) => <ServiceLinkDuring key={id} id={id} incident={incident} />);
  if (links.length === 0) return null;

  return (
    <div class="links">
      <span class="muted">{cause ? "Also affected:" : "Affected:"}</span>
      {links.slice(0, visibleServices)}
      {links.length > visibleServices && (
        <details>
          <summary>{links.length - visibleServices} more</summary>
          <p class="links">{links.slice(visibleServices)}</p>
        </details>
      )}
    </div>
  );
}

/** The propagation path on the service map, if traces show its calls. */
export function PropagationMap({ cause, incident }: { cause: Cause; incident: Incident }) {
  const { from, to } = incidentRange(incident);

  // The key omits the end, which advances with every update of an open incident.
  const graph = useQuery(
    `incident graph ${from}`,
    (signal) => assembly.getGraph({ startTime: timestamp(from), endTime: timestamp(to) }, { signal }),
    { intervalMillis: incident.endTime ? undefined : 10_000 },
  );

  const role = (id: string): [Tone, string] => {
    if (id === cause.serviceId) return ["bad", causeHeading(incident)];

    return incident.serviceIds.includes(id) || cause.propagationPath.includes(id)
      ? ["warn", "Affected"]
      : ["off", "Not in this incident"];
  };

  return (
    <div class="incident-stack">
      <QueryView query={graph} rows={2}>
        {({ services, edges }) => {
          if (!services.some((s) => s.id === cause.serviceId)) return null;
          const shown = mapServices(cause, edges.map(toLink));

          return (
            <ServiceGraph
              services={services.filter((s) => shown.has(s.id))}
              edges={edges}
              state={role}
              href={(id) => hrefDuring(incident, serviceHref(id))}
              highlight={(e) => isOnPath(cause.propagationPath, toLink(e))}
            />
          );
        }}
      </QueryView>
      <a href={hrefDuring(incident, "/map")}>Full map</a>
    </div>
  );
}
