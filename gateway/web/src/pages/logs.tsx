import { useState } from "preact/hooks";
import { logs } from "../api";
import { DateTime, Page, Section, Tabs } from "../components/page";
import { Paged, usePages } from "../components/paged";
import { syntaxError } from "../components/query-bar";
import { Empty, ErrorAlert, Loading, QueryView } from "../components/states";
import { Severity } from "../components/status";
import { Table } from "../components/table";
import { TimeRangePicker } from "../components/time-range";
import type { LogRecord } from "../gen/triflow/logs/v1/logs_pb";
import { logText } from "../model/log";
import { last } from "../model/range";
import { serviceLabel } from "../model/service";
import { millis } from "../model/time";
import { type PageRange, useTelemetryRange } from "../range";
import { href, setQuery, useRoute, useView, withQuery } from "../router";
import { maxTailRecords, type Tail, useTail } from "../tail";
import { WithFacets } from "./facets";
import { LogFacets } from "./log-facets";
import { LogParameters } from "./log-parameters";
import { RecordDetail } from "./log-record";
import { LogSequences } from "./log-sequences";
import { Templates, useTemplates } from "./log-templates";
import { LogHistogram } from "./log-volume";
import { NoMatches, SearchBar, useSearchText } from "./search";

const views = [
  { id: "", label: "Records" },
  { id: "tail", label: "Live tail" },
  { id: "templates", label: "Templates" },
];

/** Log records, or the templates and sequences mined from them. */
export function LogsPage() {
  const view = useView(views).id;
  const range = useTelemetryRange(last("1h"));
  const tabs = views.map((v) => ({ ...v, href: withQuery({ view: v.id, show: undefined }) }));
  const showsSequences = useRoute().query.get("view") === "sequences"; // linked from the templates

  return (
    <Page
      title="Logs"
      actions={
        <>
          <Tabs label="View" current={showsSequences ? "templates" : view} items={tabs} />
          {view !== "tail" && <TimeRangePicker range={range} />}
        </>
      }
    >
      {showsSequences ? <LogSequences range={range} /> : <LogSearch view={view} range={range} />}
    </Page>
  );
}

function useRecords(key: string, query: string, range: PageRange) {
  return usePages(key, range, (page, signal) =>
    logs
      .searchLogs({ ...page, query, pageSize: 100 }, { signal })
      .then((r) => ({ rows: r.logs, token: r.nextPageToken })),
  );
}

/** The query bar and the views that it filters. */
function LogSearch({ view, range }: { view: string; range: PageRange }) {
  const query = useSearchText();
  const [revision, setRevision] = useState(0);
  const name = `logs ${query} ${range.key} ${revision}`;
  const keyFor = (id: string) => (view === id ? name : "");
  const records = useRecords(keyFor(""), query, range);
  const templates = useTemplates(keyFor("templates"), query, range);
  const tail = useTail(view === "tail" ? query : undefined);
  const error = syntaxError(records.error ?? templates.error ?? tail.error);
  const templateIds = query.match(/(?<=(?:^|[\s(])template=)[0-9a-f]{16}\b/g) ?? [];
  const templateId = templateIds.length === 1 ? templateIds[0] : undefined;

  // The server runs one aggregation at a time, so the facets wait for the templates.
  return (
    <>
      <SearchBar
        signal="logs"
        range={range}
        error={error}
        onSubmit={(q) => (q === query ? setRevision(revision + 1) : setQuery({ q }))}
      />
      {!error && view === "tail" && <LiveTail key={query} tail={tail} />}
      {!error && view !== "tail" && (
        <WithFacets facets={templates.loading ? <Loading /> : <LogFacets name={name} query={query} range={range} />}>
          {view === "templates" ? (
            <Templates name={name} result={templates} range={range} />
          ) : (
            <>
              <LogHistogram query={query} range={range} revision={revision} />
              {templateId && <LogParameters templateId={templateId} />}
              <Records pages={records} range={range} />
            </>
          )}
        </WithFacets>
      )}
    </>
  );
}

function Records({ pages, range }: { pages: ReturnType<typeof useRecords>; range: PageRange }) {
  return (
    <Section title="Records" flush note="Newest first">
      <QueryView query={pages} rows={10}>
        {(data) =>
          data.first.rows.length === 0 && !data.first.token ? (
            <NoMatches signal="logs" range={range} />
          ) : (
            <Paged {...data}>
              {(rows) =>
                rows.length > 0 ? (
                  <LogTable rows={rows} />
                ) : (
                  <Empty title="No matches yet">Older records have not been searched yet.</Empty>
                )
              }
            </Paged>
          )
        }
      </QueryView>
    </Section>
  );
}

/** New records as they arrive. Expanding one pauses the list. */
function LiveTail({ tail }: { tail: Tail }) {
  const [paused, setPaused] = useState<LogRecord[]>();
  const expanded = useRoute().query.has("show");
  if (expanded && !paused && tail.records) setPaused(tail.records);
  const rows = paused ?? tail.records;

  const toggle = () => {
    setQuery({ show: undefined });
    setPaused(paused ? undefined : rows);
  };

  return (
    <Section
      title="Live tail"
      flush
      note={`${paused ? "Paused" : `The newest ${maxTailRecords} records`}${tail.skipped ? "; some were skipped because they arrive too fast" : ""}`}
      actions={
        <button type="button" class="button" onClick={toggle}>
          {paused ? "Resume" : "Pause"}
        </button>
      }
    >
      {tail.error && <ErrorAlert error={tail.error} />}
      {!rows && !tail.error && <Loading />}
      {rows && (rows.length > 0 ? <LogTable rows={rows} /> : <Empty title="Waiting for matching records" />)}
    </Section>
  );
}

/** A table of log records in which one row can be expanded. */
export function LogTable({ rows }: { rows: LogRecord[] }) {
  const expandedId = useRoute().query.get("show");

  return (
    <Table
      label="Log records"
      rows={rows}
      id={(r) => r.id}
      href={(r) => withQuery({ show: r.id === expandedId ? undefined : r.id })}
      renderDetails={(r) => r.id === expandedId && <RecordDetail id={r.id} />}
      columns={[
        { title: "Time", width: "136px", cell: (r) => <DateTime ms={millis(r.time)} /> },
        { title: "Severity", width: "92px", cell: (r) => <Severity number={r.severityNumber} /> },
        {
          title: "Service",
          width: "130px",
          cell: (r) => (
            <span class="name" title={serviceLabel(r.serviceId)}>
              {r.service}
            </span>
          ),
        },
        { title: "Body", isText: true, cell: (r) => <span class="body">{logText(r)}</span> },
        {
          title: "Trace",
          width: "100px",
          hideSmall: true,
          cell: (r) =>
            r.traceId && (
              <a href={href(`/traces/${r.traceId}`, { span: r.spanId })}>
                <code>{r.traceId.slice(0, 8)}</code>
              </a>
            ),
        },
      ]}
    />
  );
}
