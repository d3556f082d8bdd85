import { logs } from "../api";
import { ServiceFilter } from "../components/entity-picker";
import { Section } from "../components/page";
import { Empty, QueryView } from "../components/states";
import { Status } from "../components/status";
import { Table } from "../components/table";
import type { SequencePattern } from "../gen/triflow/logs/v1/logs_pb";
import { formatCount, formatPercent } from "../model/number";
import { searchTimes } from "../model/range";
import { condition } from "../model/search";
import { serviceLabel } from "../model/service";
import { useQuery } from "../query";
import type { PageRange } from "../range";
import { href, setQuery, useRoute } from "../router";

/** The closed sequences of log templates in traces or sessions. */
export function LogSequences({ range }: { range: PageRange }) {
  const { query } = useRoute();
  const service = query.get("service") ?? "";
  const groupBy = query.get("group") === "session" ? "session" : "trace";

  const result = useQuery(`sequences ${groupBy} ${service} ${range.key}`, (signal) =>
    logs.listSequences({ service, groupBy, ...searchTimes(range, Date.now()) }, { signal }),
  );

  return (
    <>
      <form class="filters" onSubmit={(e) => e.preventDefault()}>
        <ServiceFilter value={service} />
        <label class="field">
          Group by
          <select value={groupBy} onChange={(e) => setQuery({ group: e.currentTarget.value })}>
            <option value="trace">Trace</option>
            <option value="session">Session</option>
          </select>
        </label>
      </form>
      <QueryView query={result} rows={10}>
        {(data) => (
          <>
            {data.warnings.map((warning) => (
              <p key={warning}>
                <Status tone="warn">Truncated</Status> {warning}
              </p>
            ))}
            <Section title="Sequences" flush note="Most frequent first; other records may occur between steps">
              {data.patterns.length === 0 ? (
                <Empty title="No frequent sequences">Records need a trace ID or a session.id attribute.</Empty>
              ) : (
                <PatternTable rows={data.patterns} unit={groupBy === "trace" ? "Traces" : "Sessions"} />
              )}
            </Section>
          </>
        )}
      </QueryView>
    </>
  );
}

function PatternTable({ rows, unit }: { rows: SequencePattern[]; unit: string }) {
  return (
    <Table
      label="Log sequences"
      rows={rows}
      id={(p) => p.steps.map((s) => s.templateId).join()}
      columns={[
        { title: "Steps", cell: steps },
        { title: unit, alignRight: true, width: "90px", cell: (p) => formatCount(p.support) },
        { title: "Share", alignRight: true, width: "80px", cell: (p) => formatPercent(p.share) },
        { title: "Examples", width: "130px", hideSmall: true, cell: examples },
      ]}
    />
  );
}

function steps(p: SequencePattern) {
  return p.steps.map((s, i) => (
    <div key={`${i} ${s.templateId}`}>
      {i + 1}. {serviceLabel(s.serviceId)}: <code>{s.template || s.templateId}</code>
    </div>
  ));
}

function examples(p: SequencePattern) {
  const links = [
    ...p.exampleTraceIds.map((id) => ({ text: id.slice(0, 8), to: href("/logs", { q: `trace_id=${id}` }) })),
    ...p.exampleSessionIds.map((id) => ({ text: id, to: href("/logs", { q: condition("session.id", id) }) })),
  ];

  return links.map(({ text, to }) => (
    <div key={to}>
      <a href={to}>
        <code>{text}</code>
      </a>
    </div>
  ));
}
