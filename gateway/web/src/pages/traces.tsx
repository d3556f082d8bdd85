import { useState } from "preact/hooks";
import { assembly } from "../api";
import { resolveFilter, ServiceFilter } from "../components/entity-picker";
import { lazy } from "../components/lazy";
import { Page, Section, Tabs } from "../components/page";
import { Paged, usePages } from "../components/paged";
import { syntaxError } from "../components/query-bar";
import { Empty, QueryView } from "../components/states";
import { TimeRangePicker } from "../components/time-range";
import { TraceTable } from "../components/traces";
import { formatRegion, parseRegion, type Region, regionBounds } from "../model/heat-map";
import { pluralize } from "../model/labels";
import { last, searchTimes } from "../model/range";
import { isStructural, selectedService, withService } from "../model/search";
import { type PageRange, useTelemetryRange } from "../range";
import { href, navigate, setQuery, useRoute, useView, withQuery } from "../router";
import { WithFacets } from "./facets";
import { NoMatches, SearchBar, useSearchText } from "./search";
import { SpanTailView } from "./span-tail";
import { TraceFacets, useTraceCounts } from "./trace-facets";
import { TraceHeatMap, useHeatMap } from "./trace-heat-map";

const views = [
  { id: "", label: "Search" },
  { id: "tail", label: "Live tail" },
];

/** Trace search and the live tail of spans. */
export function TracesPage() {
  const view = useView(views).id;
  const range = useTelemetryRange(last("1h"));
  const q = useSearchText();
  const tabs = views.map((v) => ({ ...v, href: href("/traces", { view: v.id, q }) }));

  return (
    <Page
      title="Traces"
      actions={
        <>
          <Tabs label="View" current={view} items={tabs} />
          {view !== "tail" && <TimeRangePicker range={range} />}
        </>
      }
    >
      {view === "" && <TraceSearch range={range} />}
      {view === "tail" && <SpanTailView range={range} />}
    </Page>
  );
}

const Bottlenecks = lazy("bottlenecks", async () => (await import("./analysis")).Bottlenecks);
const FlameView = lazy("flame graph", async () => (await import("./analysis")).FlameView);

const RegionComparison = lazy("comparison", async () => (await import("./analysis")).RegionComparison);

const resultViews = [
  { id: "", label: "List" },
  { id: "compare", label: "Compare with the rest" },
  { id: "bottlenecks", label: "Bottlenecks" },
  { id: "flame", label: "Flame graph" },
];

function useTraces(key: string, query: string, settledOnly: boolean, range: PageRange, region: Region | undefined) {
  return usePages(key, range, (page, signal) =>
    assembly
      .searchTraces({ ...page, ...(region && regionBounds(region)), query, settledOnly, pageSize: 50 }, { signal })
      .then((r) => ({ rows: r.traces, token: r.nextPageToken, moreOpen: r.moreOpen })),
  );
}

/** Searches live and kept traces. The heat map, the facets and the analyses cover kept traces only. */
function TraceSearch({ range }: { range: PageRange }) {
  const query = useSearchText();
  const parameters = useRoute().query;
  const includesLive = parameters.get("state") === "all";
  const [revision, setRevision] = useState(0);

  const isListOnly = isStructural(query);
  const region = isListOnly ? undefined : parseRegion(parameters.get("region") ?? "");
  const views = resultViews.filter((v) => v.id === "" || (!isListOnly && (v.id !== "compare" || region)));
  const view = useView(views).id;

  // The heat map shows the whole search. Everything else shows the selected region.
  const wholeName = `traces ${query} ${range.key} ${revision}`;
  const name = `${wholeName} ${region && formatRegion(region)}`;
  const search = { query, ...searchTimes(range, Date.now()), ...(region && regionBounds(region)) };

  const pages = useTraces(view ? "" : `${name} ${includesLive}`, query, !includesLive, range, region);
  const heatMap = useHeatMap(isListOnly ? "" : wholeName, query, range);
  const counts = useTraceCounts(isListOnly ? "" : name, search);
  const error = syntaxError(view ? counts.error : pages.error);

  const submit = (text: string) => {
    if (/^[0-9a-f]{32}$/i.test(text)) navigate(`/traces/${text.toLowerCase()}`);
    else if (text === query) setRevision(revision + 1);
    else setQuery({ q: text });
  };

  const list = <TraceList includesLive={includesLive} keptCount={counts.data?.total} pages={pages} range={range} />;

  return (
    <>
      <SearchBar signal="traces" range={range} error={error} onSubmit={submit}>
        {!isListOnly && (
          <ServiceFilter
            value={selectedService(query)}
            onChange={async (service) => setQuery({ q: withService(query, await resolveFilter(service)) })}
          />
        )}
        <label class="select">
          <span class="sr-only">State</span>
          <select value={includesLive ? "all" : ""} onChange={(e) => setQuery({ state: e.currentTarget.value })}>
            <option value="">Kept</option>
            <option value="all">Live and kept</option>
          </select>
        </label>
      </SearchBar>
      {!error && isListOnly && (
        <>
          <p class="muted">A query with a structural operator or a pipeline has no heat map, facets or analyses.</p>
          {list}
        </>
      )}
      {!error && !isListOnly && (
        <WithFacets facets={<TraceFacets name={name} search={search} counts={counts} range={range} />}>
          <TraceHeatMap result={heatMap} region={region} />
          <Tabs
            label="Result view"
            current={view}
            items={views.map((v) => ({ ...v, href: withQuery({ view: v.id }) }))}
          />
          {view === "" && list}
          {view === "compare" && heatMap.data && (
            <RegionComparison name={name} selected={search} bounds={heatMap.data.bounds} />
          )}
          {view === "bottlenecks" && <Bottlenecks name={name} search={search} />}
          {view === "flame" && <FlameView name={name} source={{ traces: search }} />}
        </WithFacets>
      )}
    </>
  );
}

function TraceList({
  includesLive,
  keptCount,
  pages,
  range,
}: {
  includesLive: boolean;
  keptCount: number | undefined;
  pages: ReturnType<typeof useTraces>;
  range: PageRange;
}) {
  const [selectedIds, setSelectedIds] = useState<string[]>([]);

  const onToggle = (id: string) =>
    setSelectedIds(selectedIds.includes(id) ? selectedIds.filter((t) => t !== id) : [...selectedIds.slice(-1), id]);

  const [firstId, secondId] = selectedIds;

  return (
    <Section
      title={includesLive ? "Live and kept traces" : "Kept traces"}
      flush
      note={`${keptCount === undefined ? "Newest" : `${pluralize(keptCount, includesLive ? "kept trace" : "trace")}, newest`} first${pages.data?.first.moreOpen ? "; some live traces are not shown" : ""}`}
      actions={
        secondId ? (
          <a class="button" href={`/traces/${firstId}?view=diff&with=${secondId}`}>
            Compare traces
          </a>
        ) : (
          firstId && <span class="section-note">Select a second trace to compare</span>
        )
      }
    >
      <QueryView query={pages} rows={10}>
        {(data) =>
          data.first.rows.length === 0 && !data.first.token ? (
            <NoMatches signal="traces" range={range} />
          ) : (
            <Paged {...data}>
              {(rows) =>
                rows.length > 0 ? (
                  <TraceTable rows={rows} selection={{ selectedIds, onToggle }} />
                ) : (
                  <Empty title="No matches yet">Older traces have not been searched yet.</Empty>
                )
              }
            </Paged>
          )
        }
      </QueryView>
    </Section>
  );
}
