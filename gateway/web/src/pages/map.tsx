import { ServiceFilter, useResolvedFilter } from "../components/entity-picker";
import { Page, Section } from "../components/page";
import { IncrementalList } from "../components/paged";
import { Empty, QueryView } from "../components/states";
import { StatusIcon } from "../components/status";
import { TimeRangePicker } from "../components/time-range";
import { maxNodes } from "../model/map";
import { formatPercent } from "../model/number";
import { last } from "../model/range";
import { serviceLabel } from "../model/service";
import { durationMillis, formatDuration } from "../model/time";
import { useTelemetryRange } from "../range";
import { setQuery, useRoute } from "../router";
import { byImportance, Graph, type MapData, MapIncidents, stateOf, useMap } from "./map-graph";

export function MapPage() {
  const range = useTelemetryRange(last("1m"));
  const { query } = useRoute();
  const result = useMap(range);
  const typed = query.get("focus") ?? "";
  const depth = Number(query.get("depth")) || 2;
  const resolved = useResolvedFilter(typed).value;
  const services = result.data?.services ?? [];

  // The tiles offer the services that share a name.
  const find = (text: string) => {
    const named = services.filter((s) => s.name === text);
    return services.find((s) => s.id === text) ?? (named.length === 1 ? named[0] : undefined);
  };

  const focus = (find(typed) ?? find(resolved))?.id ?? "";
  const showGraph = focus !== "" || typed === "";
  const showTiles = (serviceCount: number) => serviceCount > maxNodes || typed !== "";

  return (
    <Page title="Service map" actions={<TimeRangePicker range={range} />}>
      <form class="filters" data-search-within onSubmit={(e) => e.preventDefault()}>
        <ServiceFilter label="Focus on a service" value={typed} onChange={(service) => setQuery({ focus: service })} />
        <label class="field">
          Depth
          <select value={depth} disabled={!focus} onChange={(e) => setQuery({ depth: e.currentTarget.value })}>
            {[1, 2, 3, 5, 10].map((n) => (
              <option key={n}>{n}</option>
            ))}
          </select>
        </label>
      </form>
      <QueryView query={result}>
        {(data) => (
          <>
            {showGraph && <Graph data={data} focus={focus} depth={depth} />}
            <MapIncidents incidents={data.incidents} />
            {showTiles(data.services.length) && <ServiceTiles data={data} filter={focus ? "" : typed} />}
          </>
        )}
      </QueryView>
    </Page>
  );
}

/** Every service as a tile that focuses the graph on it. */
function ServiceTiles({ data, filter }: { data: MapData; filter: string }) {
  const services = byImportance(data).filter((s) => s.id.toLowerCase().includes(filter.toLowerCase()));

  return (
    <Section title={filter ? "Matching services" : "All services"} note="Unhealthy first; select one to focus on it">
      {services.length === 0 && <Empty title={`No service matches "${filter}" in this time range`} />}
      <IncrementalList rows={services}>
        {(rows) => (
          <div class="service-tiles">
            {rows.map(({ id, red }) => {
              const [tone, label] = stateOf(data, id);

              return (
                <button
                  key={id}
                  type="button"
                  class={`is-${tone}`}
                  title={serviceLabel(id)}
                  onClick={() => setQuery({ focus: id })}
                >
                  <StatusIcon tone={tone} />
                  <strong class="name">{serviceLabel(id)}</strong>
                  <span class="sr-only">{label}</span>
                  <span class="tile-note">
                    {red?.rate
                      ? `${formatPercent(red.errorRatio)} errors · p90 ${formatDuration(durationMillis(red.p90))}`
                      : "No requests"}
                  </span>
                </button>
              );
            })}
          </div>
        )}
      </IncrementalList>
    </Section>
  );
}
