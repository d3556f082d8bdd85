import { assembly } from "../../api";
import { ServiceGraph } from "../../components/graph";
import { Section } from "../../components/page";
import { QueryView } from "../../components/states";
import type { Edge } from "../../gen/triflow/assembly/v1/assembly_pb";
import type { Cause, Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { causeHeading, isOnPath, mapServices } from "../../model/incident";
import type { Tone } from "../../model/labels";
import { serviceHref, serviceLabel } from "../../model/service";
import { timestamp } from "../../model/time";
import { useQuery } from "../../query";
import { hrefDuring, incidentRange } from "./links";

const toLink = (e: Edge) => ({ client: e.clientId, server: e.serverId });

/** The propagation path as text and, if traces show the calls, on the service map. */
export function Propagation({ cause, incident }: { cause: Cause; incident: Incident }) {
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
    <Section title="Propagation" actions={<a href={hrefDuring(incident, "/map")}>Full map</a>}>
      <div class="incident-stack">
        <p>{cause.propagationPath.map(serviceLabel).reverse().join(" ← ")}</p>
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
      </div>
    </Section>
  );
}
