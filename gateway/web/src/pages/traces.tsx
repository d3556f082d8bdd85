import { useEffect, useState } from "preact/hooks";
import { assembly } from "../api";
import { lazy } from "../components/lazy";
import { Page, Section, Tabs } from "../components/page";
import { Paged } from "../components/paged";
import { Empty, QueryView, Search } from "../components/states";
import { TraceTable } from "../components/traces";
import { StatusFilter } from "../gen/triflow/assembly/v1/assembly_pb";
import { attributeList, parseSearch, searchKeys, searchText } from "../model/search";
import { serviceLabel } from "../model/service";
import { duration, parseDuration, timestamp } from "../model/time";
import { useQuery } from "../query";
import { navigate, setQuery, useRoute, useView, withQuery } from "../router";
import { ControlFaults } from "./control-flow";
import { TimeRangePicker } from "./filters";

const statuses: Record<string, StatusFilter> = { ok: StatusFilter.OK, error: StatusFilter.ERROR };
const pageSize = 50;

/** Reads the search filters from the URL. */
function useFilters() {
  const { query } = useRoute();
  const text = (key: string) => query.get(key) ?? "";
  return {
    service: text("service"),
    operation: text("operation"),
    status: text("status"),
    min: text("min"),
    max: text("max"),
    attribute: text("attribute"),
    from: text("from"),
    to: text("to"),
    state: text("state"),
  };
}

type Filters = ReturnType<typeof useFilters>;

function request(f: Filters, pageToken = "") {
  const time = (text: string) => (text && Number.isFinite(Date.parse(text)) ? timestamp(Date.parse(text)) : undefined);
  const length = (text: string) => {
    const ms = parseDuration(text);
    return ms === undefined ? undefined : duration(ms);
  };
  return {
    service: f.service,
    operation: f.operation,
    status: statuses[f.status] ?? StatusFilter.UNSPECIFIED,
    minDuration: length(f.min),
    maxDuration: length(f.max),
    attribute: attributeList(f.attribute),
    startTime: time(f.from),
    endTime: time(f.to),
    settledOnly: f.state !== "all",
    pageSize,
    pageToken,
  };
}

const views = [
  { id: "", label: "Search", href: "/traces" },
  { id: "control", label: "Control flow", href: "/traces?view=control" },
];

/** Trace search and control flow faults. */
export function TracesPage() {
  const view = useView(views).id;
  return (
    <Page title="Traces" actions={<Tabs label="View" current={view} items={views} />}>
      {view === "control" ? <ControlFaults /> : <TraceSearch />}
    </Page>
  );
}

const Comparison = lazy("comparison", async () => (await import("./analysis")).Comparison);
const Bottlenecks = lazy("bottlenecks", async () => (await import("./analysis")).Bottlenecks);
const FlameView = lazy("flame graph", async () => (await import("./analysis")).FlameView);

const resultViews = [
  { id: "", label: "List" },
  { id: "comparison", label: "Comparison" },
  { id: "bottlenecks", label: "Bottlenecks" },
  { id: "flame", label: "Flame graph" },
];

/** Searches live and kept traces. The analysis tabs cover kept traces only. */
function TraceSearch() {
  const filters = useFilters();
  const resultView = useView(resultViews).id;
  const name = JSON.stringify(filters);
  const search = { ...request(filters), pageSize: 0, pageToken: "" };
  return (
    <>
      <FilterBar filters={filters} />
      <Tabs
        label="Result view"
        current={resultView}
        items={resultViews.map((l) => ({ ...l, href: withQuery({ view: l.id }) }))}
      />
      {resultView === "comparison" && <Comparison name={name} search={search} />}
      {resultView === "bottlenecks" && <Bottlenecks name={name} search={search} />}
      {resultView === "flame" && <FlameView name={name} source={{ traces: search }} />}
      {resultView === "" && <TraceList filters={filters} />}
    </>
  );
}

function TraceList({ filters }: { filters: Filters }) {
  const key = `traces ${JSON.stringify(filters)}`;
  const fetchPage = (token: string, signal?: AbortSignal) =>
    assembly
      .searchTraces(request(filters, token), { signal })
      .then((r) => ({ rows: r.traces, token: r.nextPageToken, moreOpen: r.moreOpen }));
  const first = useQuery(key, (signal) => fetchPage("", signal));
  const [selectedIds, setSelectedIds] = useState<string[]>([]);
  const onToggle = (id: string) =>
    setSelectedIds(selectedIds.includes(id) ? selectedIds.filter((t) => t !== id) : [...selectedIds.slice(-1), id]);
  const [firstId, secondId] = selectedIds;
  return (
    <Section
      title={filters.state === "all" ? "Live and kept traces" : "Kept traces"}
      flush
      note={`Newest first${first.data?.moreOpen ? "; some live traces are not shown" : ""}`}
      actions={
        <>
          {secondId ? (
            <a class="button" href={`/traces/${firstId}?view=diff&with=${secondId}`}>
              Compare traces
            </a>
          ) : (
            firstId && <span class="section-note">Select a second trace to compare</span>
          )}
          <button type="button" class="button" onClick={first.reload}>
            Refresh
          </button>
        </>
      }
    >
      <QueryView query={first} rows={10}>
        {(data) =>
          data.rows.length === 0 ? (
            <Empty title="No matching traces">
              <a href="/traces">Clear filters</a>. Traces dropped by sampling are not searchable.
            </Empty>
          ) : (
            <Paged key={key} first={data} next={fetchPage}>
              {(rows) => <TraceTable rows={rows} selection={{ selectedIds, onToggle }} />}
            </Paged>
          )
        }
      </QueryView>
    </Section>
  );
}

function FilterBar({ filters }: { filters: Filters }) {
  const services = useQuery("trace services", (signal) =>
    assembly.listServices({ window: duration(3_600_000) }, { signal }),
  );
  const [text, setText] = useState(searchText(filters));
  const known = searchText(filters);
  useEffect(() => setText(known), [known]);
  return (
    <form
      class="filters"
      onSubmit={(e) => {
        e.preventDefault();
        const id = /^[0-9a-f]{32}$/i.exec(text.trim());
        if (id) navigate(`/traces/${id[0].toLowerCase()}`);
        else setQuery({ ...Object.fromEntries(searchKeys.map((k) => [k, undefined])), ...parseSearch(text) });
      }}
    >
      <Search
        label="Search traces"
        value={text}
        onInput={setText}
        placeholder="operation=checkout min=200ms http.route=/cart, or a trace ID"
      />
      <label class="select">
        <span class="sr-only">Service</span>
        <select value={filters.service} onChange={(e) => setQuery({ service: e.currentTarget.value })}>
          <option value="">All services</option>
          {[...new Set([...(services.data?.services.flatMap((s) => [s.name, s.id]) ?? []), filters.service])]
            .filter(Boolean)
            .map((n) => (
              <option key={n} value={n}>
                {serviceLabel(n)}
              </option>
            ))}
        </select>
      </label>
      <label class="select">
        <span class="sr-only">Status</span>
        <select value={filters.status} onChange={(e) => setQuery({ status: e.currentTarget.value })}>
          <option value="">Any status</option>
          <option value="error">With errors</option>
          <option value="ok">Without errors</option>
        </select>
      </label>
      <label class="select">
        <span class="sr-only">State</span>
        <select value={filters.state} onChange={(e) => setQuery({ state: e.currentTarget.value })}>
          <option value="">Kept</option>
          <option value="all">Live and kept</option>
        </select>
      </label>
      <TimeRangePicker label="Time range" />
    </form>
  );
}
