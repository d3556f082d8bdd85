import { logs } from "../api";
import type { LogRecord, LogTemplate } from "../gen/triflow/logs/v1/logs_pb";
import { useLoad } from "../load";
import { logFilters, logRequest } from "../model/logs";
import { formatCount, formatRate } from "../model/number";
import { millis } from "../model/time";
import { Ago, Clock, Page, Section, Tabs } from "../parts/page";
import { Paged } from "../parts/paged";
import { Empty, Search, Show } from "../parts/states";
import { Severity } from "../parts/status";
import { Table } from "../parts/table";
import { href, setQuery, useAddress, withQuery } from "../router";
import { LogCounts } from "./counts";
import { LogHistogram } from "./histogram";
import { RecordDetail } from "./record";
import { FilterToken, Since } from "./window";

/** Log records, or the templates mined from them. */
export function LogsPage() {
  const { query } = useAddress();
  const view = query.get("view") === "templates" ? "templates" : "records";
  const tabs = ["records", "templates"].map((id) => ({
    id,
    label: id === "records" ? "Records" : "Templates",
    href: withQuery({ view: id, template: undefined, show: undefined }),
  }));
  return (
    <Page title="Logs" actions={<Tabs label="View" current={view} items={tabs} />}>
      <FilterBar records={view === "records"} />
      {view === "records" ? (
        <Records />
      ) : (
        <Templates service={query.get("service") ?? ""} severity={Number(query.get("severity") ?? 0)} />
      )}
    </Page>
  );
}

function FilterBar({ records }: { records: boolean }) {
  const { query } = useAddress();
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
      {records && <Since label="Time range" />}
      {["tenant", "template", "trace"].map(
        (k) => query.get(k) && <FilterToken key={k} name={k} value={query.get(k)!} query={k} />,
      )}
    </form>
  );
}

function Records() {
  const { query } = useAddress();
  const of = logFilters(query);
  const name = JSON.stringify(of);
  const by = query.get("by");
  const read = (pageToken: string, signal?: AbortSignal) =>
    logs
      .searchLogs({ ...logRequest(of), pageSize: 100, pageToken }, { signal })
      .then((r) => ({ rows: r.logs, token: r.nextPageToken }));
  const first = useLoad(`logs ${name}`, (signal) => read("", signal));
  return (
    <>
      <LogHistogram of={of} />
      {by && <LogCounts by={by} of={of} />}
      <Section title="Records" flush note="Newest first">
        <Show of={first} rows={10}>
          {(data) =>
            data.rows.length === 0 && !data.token ? (
              <Empty title="No matching logs">
                <a href="/logs">Clear filters</a>
              </Empty>
            ) : (
              <Paged key={name} first={data} next={read}>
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
        </Show>
      </Section>
    </>
  );
}

/** A table of log records in which one row can be expanded. */
export function LogTable({ rows }: { rows: LogRecord[] }) {
  const shown = useAddress().query.get("show");
  return (
    <Table
      label="Log records"
      rows={rows}
      id={(r) => r.id}
      href={(r) => withQuery({ show: r.id === shown ? undefined : r.id })}
      below={(r) => r.id === shown && <RecordDetail id={r.id} />}
      columns={[
        { title: "Time", width: "96px", cell: (r) => <Clock ms={millis(r.time)} /> },
        { title: "Severity", width: "92px", cell: (r) => <Severity number={r.severityNumber} /> },
        { title: "Service", width: "150px", wide: true, cell: (r) => r.service },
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
  const read = (pageToken: string, signal?: AbortSignal) =>
    logs
      .listTemplates({ service, minSeverityNumber: severity, pageSize: 100, pageToken }, { signal })
      .then((r) => ({ rows: r.templates, token: r.nextPageToken }));
  const first = useLoad(`templates ${service} ${severity}`, (signal) => read("", signal), { every: 10_000 });
  return (
    <Section title="Templates" flush note="Sorted by count; <*> marks a variable">
      <Show of={first} rows={10}>
        {(data) =>
          data.rows.length === 0 ? (
            <Empty title="No matching templates" />
          ) : (
            <Paged first={data} next={read}>
              {(rows) => <TemplateTable rows={rows} />}
            </Paged>
          )
        }
      </Show>
    </Section>
  );
}

function TemplateTable({ rows }: { rows: LogTemplate[] }) {
  return (
    <Table
      label="Log templates"
      rows={rows}
      id={(t) => t.id}
      href={(t) => href("/logs", { view: "records", service: t.service, template: t.id })}
      columns={[
        { title: "Template", cell: (t) => <code class="body">{t.template}</code> },
        { title: "Service", width: "150px", cell: (t) => t.service },
        { title: "Severity", width: "92px", wide: true, cell: (t) => <Severity number={t.maxSeverityNumber} /> },
        { title: "Records", right: true, width: "100px", cell: (t) => formatCount(t.count) },
        { title: "Rate", right: true, width: "90px", wide: true, cell: (t) => formatRate(t.rate) },
        { title: "First seen", right: true, width: "110px", wide: true, cell: (t) => <Ago ms={millis(t.firstTime)} /> },
      ]}
    />
  );
}
