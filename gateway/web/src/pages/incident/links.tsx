import { ServiceName } from "../../components/service";
import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { causeId, harmedQuery, logQuery, senderId } from "../../model/investigation";
import { allTime, isFixedAround, requestedRange } from "../../model/range";
import { serviceHref } from "../../model/service";
import { millis } from "../../model/time";
import { href, withQuery } from "../../router";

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

/**
 * Returns the URL of a view of the page of an incident. A historical incident keeps a time range around it, such as
 * the range of a recording, because the default ranges of the other pages would be empty.
 */
export function incidentViewHref(incident: Incident, view: string): string {
  const path = incidentHref(incident.id);
  const selected = requestedRange(new URLSearchParams(location.search), allTime);
  if (!incident.live && isFixedAround(selected, millis(incident.startTime))) return href(path, { view });

  return view ? `${path}?view=${view}` : path;
}

/** The names of the views of NextStep. */
export const viewLabels: Record<string, string> = {
  service: "Service",
  traces: "Harmed requests",
  comparison: "Comparison",
  flame_graph: "Flame graph",
  logs: "Logs",
  signals: "Signals and changes",
  map: "Service map",
};

/** Returns the URL of a view of NextStep, prepared for an incident. */
export function viewHref(incident: Incident, view: string): string {
  const traces = (resultView: string) =>
    hrefDuring(incident, "/traces", { q: harmedQuery(incident), view: resultView });

  switch (view) {
    case "traces":
      return traces("");
    case "comparison":
      return traces("comparison");
    case "flame_graph":
      return traces("flame");
    case "logs":
      return hrefDuring(incident, "/logs", { q: logQuery(incident) });
    case "map":
      return hrefDuring(incident, "/map");
    case "signals":
      return incident.id ? incidentViewHref(incident, "signals") : withQuery({ view: "signals" });
    default:
      return hrefDuring(
        incident,
        serviceHref(incident.feedback?.withoutTelemetry ? senderId(incident) : causeId(incident)),
      );
  }
}

/** Links to a service during an incident. */
export function ServiceLinkDuring({ id, incident }: { id: string; incident: Incident }) {
  return (
    <a href={hrefDuring(incident, serviceHref(id))}>
      <ServiceName id={id} />
    </a>
  );
}
