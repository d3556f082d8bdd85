import { ServiceName } from "../../components/service";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { serviceHref } from "../../model/service";
import { millis } from "../../model/time";
import { href } from "../../router";

/** Includes some of the baseline, and the calls of a service that went silent. */
const leadMillis = 60_000;

/** Returns the time range for data related to an incident, in epoch milliseconds. */
export function incidentRange({ startTime, endTime, lastTime }: Incident) {
  return { from: millis(startTime) - leadMillis, to: millis(endTime ?? lastTime ?? startTime) };
}

/** Returns the URL of a page for the time range of an incident. */
export function hrefDuring(incident: Incident, path: string, query: Record<string, string> = {}): string {
  const { from, to } = incidentRange(incident);
  return href(path, { ...query, from: new Date(from).toISOString(), to: new Date(to).toISOString() });
}

/** Links to a service during an incident. */
export function ServiceLinkDuring({ id, incident }: { id: string; incident: Incident }) {
  return (
    <a href={hrefDuring(incident, serviceHref(id))}>
      <ServiceName id={id} />
    </a>
  );
}
