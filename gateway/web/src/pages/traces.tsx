import { useEffect, useState } from "preact/hooks";
import { assembly } from "../api";
import { StatusFilter } from "../gen/triflow/assembly/v1/assembly_pb";
import { useLoad } from "../load";
import { attributeList, parseSearch, searchKeys, searchText } from "../model/search";
import { duration, parseDuration, timestamp } from "../model/time";
import { later } from "../parts/later";
import { Page, Section, Tabs } from "../parts/page";
import { Paged } from "../parts/paged";
import { Empty, Search, Show } from "../parts/states";
import { TraceTable } from "../parts/traces";
import { go, setQuery, useAddress, useView, withQuery } from "../router";
import { ControlFaults } from "./control";
import { Since } from "./window";

const statuses: Record<string, StatusFilter> = { ok: StatusFilter.OK, error: StatusFilter.ERROR };
const pageSize = 50;

/** Reads the search filters from the URL. */
function useFilters() {
  const { query } = useAddress();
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

const Differences = later("comparison", async () => (await import("./analysis")).Differences);
const Bottlenecks = later("bottlenecks", async () => (await import("./analysis")).Bottlenecks);
const FlamePart = later("flame graph", async () => (await import("./analysis")).FlamePart);

const looks = [
  { id: "", label: "List" },
  { id: "comparison", label: "Comparison" },
  { id: "bottlenecks", label: "Bottlenecks" },
  { id: "flame", label: "Flame graph" },
];

/** Searches live and kept traces. The analysis tabs cover kept traces only. */
function TraceSearch() {
  const filters = useFilters();
  const look = useView(looks).id;
  const name = JSON.stringify(filters);
  const search = { ...request(filters), pageSize: 0, pageToken: "" };
  return (
    <>
      <FilterBar filters={filters} />
      <Tabs
        label="Result view"
        current={look}
        items={looks.map((l) => ({ ...l, href: withQuery({ view: l.id }) }))}
      />
      {look === "comparison" && <Differences name={name} search={search} />}
      {look === "bottlenecks" && <Bottlenecks name={name} search={search} />}
      {look === "flame" && <FlamePart name={name} of={{ traces: search }} />}
      {look === "" && <TraceList filters={filters} />}
    </>
  );
}

function TraceList({ filters }: { filters: Filters }) {
  const key = `traces ${JSON.stringify(filters)}`;
  const read = (token: string, signal?: AbortSignal) =>
    assembly
      .searchTraces(request(filters, token), { signal })
      .then((r) => ({ rows: r.traces, token: r.nextPageToken, moreOpen: r.moreOpen }));
  const first = useLoad(key, (signal) => read("", signal));
  const [ticked, setTicked] = useState<string[]>([]);
  const onTick = (id: string) =>
    setTicked(ticked.includes(id) ? ticked.filter((t) => t !== id) : [...ticked.slice(-1), id]);
  const [one, other] = ticked;
  return (
    <Section
      title={filters.state === "all" ? "Live and kept traces" : "Kept traces"}
      flush
      note={`Newest first${first.data?.moreOpen ? "; some live traces are not shown" : ""}`}
      actions={
        <>
          {other ? (
            <a class="button" href={`/traces/${one}?view=diff&with=${other}`}>
              Compare traces
            </a>
          ) : (
            one && <span class="section-note">Select a second trace to compare</span>
          )}
          <button type="button" class="button" onClick={first.reload}>
            Refresh
          </button>
        </>
      }
    >
      <Show of={first} rows={10}>
        {(data) =>
          data.rows.length === 0 ? (
            <Empty title="No matching traces">
              <a href="/traces">Clear filters</a>. Traces dropped by sampling are not searchable.
            </Empty>
          ) : (
            <Paged key={key} first={data} next={read}>
              {(rows) => <TraceTable rows={rows} ticks={{ ticked, onTick }} />}
            </Paged>
          )
        }
      </Show>
    </Section>
  );
}

function FilterBar({ filters }: { filters: Filters }) {
  const services = useLoad("trace services", (signal) =>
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
        if (id) go(`/traces/${id[0].toLowerCase()}`);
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
        <span class="sr">Service</span>
        <select value={filters.service} onChange={(e) => setQuery({ service: e.currentTarget.value })}>
          <option value="">All services</option>
          {[...new Set([...(services.data?.services.map((s) => s.name) ?? []), filters.service])]
            .filter(Boolean)
            .map((n) => (
              <option key={n} value={n}>
                {n}
              </option>
            ))}
        </select>
      </label>
      <label class="select">
        <span class="sr">Status</span>
        <select value={filters.status} onChange={(e) => setQuery({ status: e.currentTarget.value })}>
          <option value="">Any status</option>
          <option value="error">With errors</option>
          <option value="ok">Without errors</option>
        </select>
      </label>
      <label class="select">
        <span class="sr">State</span>
        <select value={filters.state} onChange={(e) => setQuery({ state: e.currentTarget.value })}>
          <option value="">Kept</option>
          <option value="all">Live and kept</option>
        </select>
      </label>
      <Since label="Time range" />
    </form>
  );
}
