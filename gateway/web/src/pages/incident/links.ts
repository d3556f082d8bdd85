import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { incidentPeriod } from "../../model/difference";
import { causeId, harmedQuery, logQuery, operationScope, senderId } from "../../model/investigation";
import { serviceHref } from "../../model/service";
import { millis } from "../../model/time";
import { diffHref } from "../../range";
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

/** Returns the path of the page of an incident. */
export function incidentHref(id: string): string {
  return `/incidents/${encodeURIComponent(id)}`;
}

/** Returns the URL of a view of ViewStep, prepared for an incident. */
export function viewHref(incident: Incident, view: string): string {
  const period = incidentPeriod(incident);

  switch (view) {
    case "traces":
      return hrefDuring(incident, "/traces", { q: harmedQuery(incident) });
    case "comparison":
      return diffHref(operationScope(incident), period, "attributes");
    case "flame_graph":
      return diffHref({ service: senderId(incident) }, period, "flame");
    case "logs":
      return hrefDuring(incident, "/logs", { q: logQuery(incident) });
    case "map":
      return hrefDuring(incident, "/map");
    case "signals":
      return diffHref({ environment: incident.environment }, period);
    default:
      return hrefDuring(
        incident,
        serviceHref(incident.feedback?.withoutTelemetry ? senderId(incident) : causeId(incident)),
      );
  }
}
