import { BarChart } from "../../components/bar-chart";
import { percent } from "../../components/bars";
import { type Incident, IncidentState } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { visibleParts } from "../../model/frame";
import { incidentBounds, isPaging } from "../../model/incident";
import { incidentSeverityLabels } from "../../model/labels";
import { mostAffected, timelineAxis } from "../../model/overview";
import { allTime, type Bounds, closedBounds } from "../../model/range";
import { parseServiceId } from "../../model/service";
import { formatTime } from "../../model/time";
import { impactOf } from "../../model/view";
import { useQuery } from "../../query";
import { diffHref, type PageRange, zoomTo } from "../../range";
import { navigate } from "../../router";
import { incidentHref } from "../incident/links";
import { fetchRequestCounts } from "./request-counts";

const refreshMillis = 15_000;

/** The requests to one service over time, above a lane for the pages and one for the notices. */
export function Timeline({ incidents, service, range }: { incidents: Incident[]; service: string; range: PageRange }) {
  const entity = service || mostAffected(incidents);
  const selected = (now: number) => (range.from === allTime.from ? undefined : closedBounds(range, now));
  const axisAt = (now: number) => timelineAxis(incidents, selected(now), now);

  // The timeline is still useful without the counts, so their error is not shown.
  const { data } = useQuery(
    `timeline ${entity} ${range.key} ${incidents[0]?.id} ${incidents.length}`,
    (signal) => fetchRequestCounts(entity, axisAt(Date.now()), signal),
    { intervalMillis: incidents[0]?.live && range.to === "now" ? refreshMillis : undefined },
  );

  const axis = data?.axis ?? axisAt(Date.now());
  const hasRequests = data === undefined || data.series.length > 0;
  const title = entity ? `Requests to ${parseServiceId(entity).name}` : "Requests";

  return (
    <BarChart
      title={hasRequests ? title : "Timeline"}
      hint="Drag to compare any period."
      axis={axis}
      series={data?.series ?? []}
      height={hasRequests ? 96 : 20}
      headroom={16}
      lanes={
        <>
          <Lane name="Pages" incidents={incidents.filter(isPaging)} axis={axis} />
          <Lane name="Notices" incidents={incidents.filter((incident) => !isPaging(incident))} axis={axis} />
        </>
      }
      onSelect={(period, e) => (e.shiftKey ? zoomTo(period) : navigate(diffHref({ service }, period)))}
    />
  );
}

/** The time ranges of some incidents. It repeats the list, so it is hidden from the keyboard and screen readers. */
function Lane({ name, incidents, axis }: { name: string; incidents: Incident[]; axis: Bounds }) {
  if (incidents.length === 0) return null;

  return (
    <div class="incident-lane" aria-hidden="true">
      <span>{name}</span>
      {incidents.map((incident) => {
        const { from, to } = incidentBounds(incident, Date.now());
        const [part] = visibleParts(axis, [{ from, to: to + 1 }]);
        if (!part) return null;

        const [tone] = incidentSeverityLabels[incident.severity];
        const paging = incident.state === IncidentState.OPEN ? `is-${tone}` : "is-resolved";

        return (
          // biome-ignore lint/a11y/useAnchorContent: the lane is hidden from screen readers
          <a
            key={incident.id}
            class={isPaging(incident) ? paging : "is-notice"}
            style={{ left: percent(part.from), width: percent(part.to - part.from) }}
            href={incidentHref(incident.id)}
            title={`${formatTime(from)} ${impactOf(incident).title}`}
            tabIndex={-1}
          />
        );
      })}
    </div>
  );
}
