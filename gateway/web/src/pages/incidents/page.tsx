import { diagnosis } from "../../api";
import { ServiceFilter, UnknownService } from "../../components/entity-picker";
import { Page } from "../../components/page";
import { Paged, usePages } from "../../components/paged";
import { Empty, QueryView } from "../../components/states";
import { SearchAllTime, TimeRangePicker } from "../../components/time-range";
import { type Incident, IncidentState } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import { isPaging } from "../../model/incident";
import { allTime, last } from "../../model/range";
import { serviceLabel } from "../../model/service";
import { type PageRange, useTimeRange } from "../../range";
import { setQuery, useRoute } from "../../router";
import { Undetected } from "../gaps";
import { IncidentList } from "./list";
import { Timeline } from "./timeline";

const states: Record<string, IncidentState> = { open: IncidentState.OPEN, resolved: IncidentState.RESOLVED };

/** The incidents of the time range, below their timeline. */
export function IncidentsPage() {
  const { query } = useRoute();
  const selected = query.get("state") ?? "";
  const service = query.get("service") ?? "";
  const state = states[selected] ?? IncidentState.UNSPECIFIED;
  const range = useTimeRange(allTime);

  const pages = usePages(
    `incidents ${selected} ${service}`,
    range,
    (page, signal) =>
      diagnosis
        .listIncidents({ ...page, state, service, pageSize: 50 }, { signal })
        .then((r) => ({ rows: r.incidents, token: r.nextPageToken })),
    { refreshOn: ChangeKind.INCIDENT },
  );

  const actions = (
    <>
      <a class="button is-quiet" href="/diagnose">
        Diagnose
      </a>
      <label class="select">
        <span class="sr-only">State</span>
        <select value={selected} onChange={(e) => setQuery({ state: e.currentTarget.value })}>
          <option value="">All states</option>
          <option value="open">Open</option>
          <option value="resolved">Resolved</option>
        </select>
      </label>
      <ServiceFilter value={service} />
      <TimeRangePicker range={range} />
    </>
  );

  return (
    <Page title="Incidents" actions={actions}>
      <UnknownService name={service} />
      <QueryView query={pages} rows={6}>
        {(data) =>
          data.first.rows.length === 0 ? (
            <Empty
              title={`No ${selected && `${selected} `}incidents${service && ` of ${serviceLabel(service)}`}${range.selected ? " in this time range" : ""}`}
            >
              An incident opens when traces, metrics or logs show a fault, or when a service stops reporting.
              <Undetected service={service} range={range.selected ? range : last("15m")} />
              <SearchAllTime range={range} />
            </Empty>
          ) : (
            <Paged {...data}>
              {(rows) => (
                <Overview incidents={rows} service={service} range={range} hasPages={data.first.token !== ""} />
              )}
            </Paged>
          )
        }
      </QueryView>
    </Page>
  );
}

function Overview({
  incidents,
  service,
  range,
  hasPages,
}: {
  incidents: Incident[];
  service: string;
  range: PageRange;
  /** Whether the incidents may be only the latest ones. */
  hasPages: boolean;
}) {
  const paging = incidents.filter(isPaging);
  const notices = incidents.filter((incident) => !isPaging(incident));
  const scope = hasPages ? `, among the latest ${incidents.length} incidents` : "";

  return (
    <>
      <Timeline incidents={incidents} service={service} range={range} />
      <IncidentList label="Pages" note={countStates(paging) + scope} incidents={paging} />
      <IncidentList label="Notices" note={`${notices.length} that did not page${scope}`} incidents={notices} />
    </>
  );
}

/** Returns "1 open, 10 resolved". */
function countStates(incidents: Incident[]): string {
  const open = incidents.filter((incident) => incident.state === IncidentState.OPEN).length;
  const resolved = incidents.length - open;
  return [open > 0 && `${open} open`, resolved > 0 && `${resolved} resolved`].filter(Boolean).join(", ");
}
