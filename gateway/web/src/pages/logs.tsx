import { logs } from "../api";
import { Page, RelativeTime, Section, Tabs, TimeOfDay } from "../components/page";
import { Paged } from "../components/paged";
import { Empty, QueryView, Search } from "../components/states";
import { Severity } from "../components/status";
import { Table } from "../components/table";
import type { LogRecord, LogTemplate } from "../gen/triflow/logs/v1/logs_pb";
import { logFilters, logRequest } from "../model/logs";
import { formatCount, formatRate } from "../model/number";
import { serviceLabel } from "../model/service";
import { millis } from "../model/time";
import { useQuery } from "../query";
import { href, setQuery, useRoute, withQuery } from "../router";
import { FilterChip, TimeRangePicker } from "./filters";
import { LogCounts } from "./log-counts";
import { LogParameters } from "./log-parameters";
import { RecordDetail } from "./log-record";
import { LogSequences } from "./log-sequences";
import { LogHistogram } from "./log-volume";

const views = { records: "Records", templates: "Templates", sequences: "Sequences" };

/** Log records, or the templates and sequences mined from them. */
export function LogsPage() {
  const { query } = useRoute();
  const view = Object.keys(views).find((id) => id === query.get("view")) ?? "records";
  const tabs = Object.entries(views).map(([id, label]) => ({
    id,
    label,
    href: withQuery({ view: id, template: undefined, show: undefined }),
  }));
  return (
    <Page title="Logs" actions={<Tabs label="View" current={view} items={tabs} />}>
      {view === "sequences" ? <LogSequences /> : <FilterBar records={view === "records"} />}
      {view === "records" && <Records />}
      {view === "templates" && (
        <Templates service={query.get("service") ?? ""} severity={Number(query.get("severity") ?? 0)} />
      )}
    </Page>
  );
}

function FilterBar({ records }: { records: boolean }) {
  const { query } = useRoute();
  return (
    <form class="filters" onSubmit={(e) => e.preventDefault()}>
      {records && (
        <Search
          label="Search log messages"
          value={query.get("contains") ?? ""}
          onChange={(contains) => setQuery({ contains: contains.trim() })}
        />
      )}
      <label class="field">
        Service
        <input value={query.get("service") ?? ""} onChange={(e) => setQuery({ service: e.currentTarget.value })} />
      </label>
      {records && (
        <label class="field">
          Attributes
          <input
            value={query.get("attribute") ?? ""}
            placeholder="user.id=7 http.route=/cart"
            onChange={(e) => setQuery({ attribute: e.currentTarget.value.trim() })}
          />
        </label>
      )}
      <label class="field">
        Severity
        <select value={query.get("severity") ?? ""} onChange={(e) => setQuery({ severity: e.currentTarget.value })}>
          <option value="">Any</option>
          <option value="9">Info and above</option>
          <option value="13">Warn and above</option>
          <option value="17">Error and above</option>
        </select>
      </label>
      {records && <TimeRangePicker label="Time range" />}
      {["template", "trace"].map(
        (k) => query.get(k) && <FilterChip key={k} name={k} value={query.get(k)!} query={k} />,
      )}
    </form>
  );
}

function Records() {
  const { query } = useRoute();
  const filters = logFilters(query);
  const name = JSON.stringify(filters);
  const templateId = query.get("template");
  const by = query.get("by");
  const fetchPage = (pageToken: string, signal?: AbortSignal) =>
    logs
      .searchLogs({ ...logRequest(filters), pageSize: 100, pageToken }, { signal })
      .then((r) => ({ rows: r.logs, token: r.nextPageToken }));
  const first = useQuery(`logs ${name}`, (signal) => fetchPage("", signal));
  return (
    <>
      <LogHistogram filters={filters} />
      {templateId && <LogParameters templateId={templateId} />}
      {by && <LogCounts by={by} filters={filters} />}
      <Section title="Records" flush note="Newest first">
        <QueryView query={first} rows={10}>
          {(data) =>
            data.rows.length === 0 && !data.token ? (
              <Empty title="No matching logs">
                <a href="/logs">Clear filters</a>
              </Empty>
            ) : (
              <Paged key={name} first={data} next={fetchPage}>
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
    </>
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
        { title: "Time", width: "96px", cell: (r) => <TimeOfDay ms={millis(r.time)} /> },
        { title: "Severity", width: "92px", cell: (r) => <Severity number={r.severityNumber} /> },
        { title: "Service", width: "150px", hideSmall: true, cell: (r) => serviceLabel(r.serviceId) },
        { title: "Body", cell: (r) => <span class="body">{r.body || r.eventName}</span> },
        {
          title: "Trace",
          width: "100px",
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

function Templates({ service, severity }: { service: string; severity: number }) {
  const fetchPage = (pageToken: string, signal?: AbortSignal) =>
    logs
      .listTemplates({ service, minSeverityNumber: severity, pageSize: 100, pageToken }, { signal })
      .then((r) => ({ rows: r.templates, token: r.nextPageToken }));
  const first = useQuery(`templates ${service} ${severity}`, (signal) => fetchPage("", signal), {
    intervalMillis: 10_000,
  });
  return (
    <Section title="Templates" flush note="Sorted by count; <*> marks a variable">
      <QueryView query={first} rows={10}>
        {(data) =>
          data.rows.length === 0 ? (
            <Empty title="No matching templates" />
          ) : (
            <Paged first={data} next={fetchPage}>
              {(rows) => <TemplateTable rows={rows} />}
            </Paged>
          )
        }
      </QueryView>
    </Section>
  );
}

function TemplateTable({ rows }: { rows: LogTemplate[] }) {
  return (
    <Table
      label="Log templates"
      rows={rows}
      id={(t) => t.id}
      href={(t) => href("/logs", { view: "records", service: t.serviceId, template: t.id })}
      columns={[
        { title: "Template", cell: (t) => <code class="body">{t.template}</code> },
        { title: "Service", width: "150px", cell: (t) => serviceLabel(t.serviceId) },
        { title: "Severity", width: "92px", hideSmall: true, cell: (t) => <Severity number={t.maxSeverityNumber} /> },
        { title: "Records", alignRight: true, width: "100px", cell: (t) => formatCount(t.count) },
        { title: "Rate", alignRight: true, width: "90px", hideSmall: true, cell: (t) => formatRate(t.rate) },
        {
          title: "First seen",
          alignRight: true,
          width: "110px",
          hideSmall: true,
          cell: (t) => <RelativeTime ms={millis(t.firstTime)} />,
        },
      ]}
    />
  );
}
