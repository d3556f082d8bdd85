import { assembly } from "../api";
import { Section } from "../components/page";
import { IncrementalList } from "../components/paged";
import { Empty, QueryView } from "../components/states";
import { type Column, Table } from "../components/table";
import type { Statement } from "../gen/triflow/assembly/v1/assembly_pb";
import { pluralize } from "../model/labels";
import { formatCount, formatPercent } from "../model/number";
import { refreshMillis, searchTimes } from "../model/range";
import { durationMillis, formatDuration } from "../model/time";
import { useQuery } from "../query";
import type { PageRange } from "../range";

const columns: Column<Statement>[] = [
  { title: "Statement", cell: (s) => <code title={s.text}>{s.text}</code> },
  { title: "Total time", alignRight: true, width: "96px", cell: (s) => formatDuration(1000 * s.seconds) },
  { title: "Calls", alignRight: true, width: "76px", hideSmall: true, cell: (s) => formatCount(Math.round(s.calls)) },
  {
    title: "Errors",
    alignRight: true,
    width: "76px",
    hideSmall: true,
    cell: (s) => formatPercent(s.failedCalls / s.calls),
  },
  { title: "Mean", alignRight: true, width: "80px", cell: (s) => formatDuration((1000 * s.seconds) / s.calls) },
  {
    title: "Longest",
    alignRight: true,
    width: "80px",
    hideSmall: true,
    cell: (s) => formatDuration(durationMillis(s.maxDuration)),
  },
];

/** The statements of a database by their total time. callers is the search that selects the traces of its clients. */
export function Statements({ id, callers, range }: { id: string; callers: string; range: PageRange }) {
  const result = useQuery(
    `statements ${id} ${callers} ${range.key}`,
    (signal) =>
      assembly.listStatements(
        { dependency: id, traces: { query: callers, ...searchTimes(range, Date.now()) } },
        { signal },
      ),
    { intervalMillis: refreshMillis(range, 30_000) },
  );

  const read = result.data?.traces;

  return (
    <Section
      title="Statements"
      flush
      note={
        read &&
        `From ${read.more ? "the latest " : ""}${pluralize(read.traces, "stored trace")}. A row opens its longest call.`
      }
    >
      <QueryView query={result} rows={3}>
        {({ statements }) =>
          statements.length === 0 ? (
            <Empty title="No statements in this time range">
              The span attribute <code>db.query.text</code> or <code>db.operation.name</code> identifies a statement.
            </Empty>
          ) : (
            <IncrementalList rows={statements} step={10}>
              {(rows) => (
                <Table
                  label="Statements"
                  rows={rows}
                  id={(s) => s.text}
                  href={(s) => `/traces/${s.slowestTraceId}`}
                  columns={columns}
                />
              )}
            </IncrementalList>
          )
        }
      </QueryView>
    </Section>
  );
}
