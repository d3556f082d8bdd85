import { useState } from "preact/hooks";
import { assembly } from "../api";
import { serviceNames } from "../completion";
import { lazy } from "../components/lazy";
import { Page, Section, Tabs } from "../components/page";
import { Paged, usePages } from "../components/paged";
import { syntaxError } from "../components/query-bar";
import { Empty, QueryView } from "../components/states";
import { TimeRangePicker } from "../components/time-range";
import { TraceTable } from "../components/traces";
import { last, searchTimes } from "../model/range";
import { selectedService, withService } from "../model/search";
import { useQuery } from "../query";
import { type PageRange, useTimeRange } from "../range";
import { href, navigate, setQuery, useRoute, useView, withQuery } from "../router";
import { ServiceSelect } from "./filters";
import { NoMatches, SearchBar, useSearchText } from "./search";
import { SpanTailView } from "./span-tail";
import { TraceDurations } from "./trace-durations";

const views = [
  { id: "", label: "Search" },
  { id: "tail", label: "Live tail" },
];

/** Trace search and the live tail of spans. */
export function TracesPage() {
  const view = useView(views).id;
  const range = useTimeRange(last("1h"));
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

const resultViews = [
  { id: "", label: "List" },
  { id: "bottlenecks", label: "Bottlenecks" },
  { id: "flame", label: "Flame graph" },
];

function useTraces(key: string, query: string, settledOnly: boolean, range: PageRange) {
  return usePages(key, range, (page, signal) =>
    assembly
      .searchTraces({ ...page, query, settledOnly, pageSize: 50 }, { signal })
      .then((r) => ({ rows: r.traces, token: r.nextPageToken, moreOpen: r.moreOpen })),
  );
}

/** Searches live and kept traces. The analysis tabs cover kept traces only. */
function TraceSearch({ range }: { range: PageRange }) {
  const query = useSearchText();
  const state = useRoute().query.get("state") ?? "";
  const resultView = useView(resultViews).id;
  const [revision, setRevision] = useState(0);
  const name = `traces ${query} ${state} ${range.key} ${revision}`;
  const pages = useTraces(resultView ? "" : name, query, state !== "all", range);
  const error = syntaxError(pages.error);
  const search = { query, ...searchTimes(range, Date.now()) };
  const services = useQuery(`service names ${range.key}`, () => serviceNames(range));

  const submit = (text: string) => {
    if (/^[0-9a-f]{32}$/i.test(text)) navigate(`/traces/${text.toLowerCase()}`);
    else if (text === query) setRevision(revision + 1);
    else setQuery({ q: text });
  };

  return (
    <>
      <SearchBar signal="traces" range={range} error={error} onSubmit={submit}>
        <ServiceSelect
          value={selectedService(query)}
          options={services.data ?? []}
          onChange={(service) => setQuery({ q: withService(query, service) })}
        />
        <label class="select">
          <span class="sr-only">State</span>
          <select value={state} onChange={(e) => setQuery({ state: e.currentTarget.value })}>
            <option value="">Kept</option>
            <option value="all">Live and kept</option>
          </select>
        </label>
      </SearchBar>
      <Tabs
        label="Result view"
        current={resultView}
        items={resultViews.map((l) => ({ ...l, href: withQuery({ view: l.id }) }))}
      />
      {resultView === "bottlenecks" && <Bottlenecks name={name} search={search} />}
      {resultView === "flame" && <FlameView name={name} source={{ traces: search }} />}
      {resultView === "" && !error && (
        <TraceList title={state === "all" ? "Live and kept traces" : "Kept traces"} pages={pages} range={range} />
      )}
    </>
  );
}

function TraceList({ title, pages, range }: { title: string; pages: ReturnType<typeof useTraces>; range: PageRange }) {
  const [selectedIds, setSelectedIds] = useState<string[]>([]);

  const onToggle = (id: string) =>
    setSelectedIds(selectedIds.includes(id) ? selectedIds.filter((t) => t !== id) : [...selectedIds.slice(-1), id]);

  const [firstId, secondId] = selectedIds;

  return (
    <Section
      title={title}
      flush
      note={`Newest first${pages.data?.first.moreOpen ? "; some live traces are not shown" : ""}`}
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
                  <>
                    {rows.length > 1 && <TraceDurations range={range} />}
                    <TraceTable rows={rows} selection={{ selectedIds, onToggle }} />
                  </>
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
