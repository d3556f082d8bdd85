import { useMemo } from "preact/hooks";
import { assembly } from "../api";
import { Operation } from "../components/operation";
import { Section } from "../components/page";
import { IncrementalList } from "../components/paged";
import { Empty, QueryView } from "../components/states";
import { Table } from "../components/table";
import type {
  GetExecutionOrderResponse,
  GetTraceResponse,
  Section as Siblings,
} from "../gen/triflow/assembly/v1/assembly_pb";
import { formatPercent, formatRate, formatShort } from "../model/number";
import { multiSpanSections, sectionBars, sectionCalls, shapeLabels, spanTitle, violationRow } from "../model/order";
import { durationMillis, formatDuration } from "../model/time";
import { buildTrace, hasClockSkew, type Trace } from "../model/trace";
import { useQuery } from "../query";
import { withQuery } from "../router";

/** Execution order, ordering violations and concurrency of a trace. */
export function ExecutionOrderView({ id, data }: { id: string; data: GetTraceResponse }) {
  const order = useQuery(`order ${id}`, (signal) => assembly.getExecutionOrder({ traceId: id }, { signal }));

  const trace = useMemo(
    () =>
      buildTrace(data.resourceSpans, data.spanNotes, hasClockSkew(data.summary?.clocks ?? []) ? "adjusted" : "none"),
    [data],
  );

  return (
    <QueryView query={order} rows={10}>
      {(found) => (
        <>
          {found.violations.length > 0 && <Violations trace={trace} data={data} violations={found.violations} />}
          <Sections trace={trace} order={found} />
          <ConcurrencyTable order={found} />
        </>
      )}
    </QueryView>
  );
}

const spanHref = (trace: Trace, row: number) => withQuery({ view: undefined, span: trace.keys[row] });

function Violations({ trace, data, violations }: { trace: Trace; data: GetTraceResponse; violations: string[] }) {
  return (
    <Section title="Ordering violations" note="Timestamps that contradict causal order or were corrected">
      <IncrementalList rows={violations}>
        {(rows) => (
          <ul class="findings">
            {rows.map((v) => {
              const row = violationRow(trace, data.findings, v);

              return (
                <li key={v}>
                  {v} {row >= 0 && <a href={spanHref(trace, row)}>View span</a>}
                </li>
              );
            })}
          </ul>
        )}
      </IncrementalList>
    </Section>
  );
}

function Sections({ trace, order }: { trace: Trace; order: GetExecutionOrderResponse }) {
  const sections = useMemo(() => multiSpanSections(order), [order]);

  return (
    <Section title="Execution order" flush note="Groups of sibling spans">
      {sections.length === 0 ? (
        <Empty title="No span has multiple children" />
      ) : (
        <IncrementalList rows={sections}>
          {(rows) => (
            <Table
              label="Execution order"
              rows={rows}
              id={(s) => `${s.parentSpanId} ${s.spanIds[0]}`}
              columns={[
                { title: "Spans", cell: (s) => <Calls trace={trace} section={s} /> },
                {
                  title: "Timeline",
                  width: "240px",
                  hideSmall: true,
                  cell: (s) => <MiniTimeline trace={trace} section={s} />,
                },
                {
                  title: "Execution",
                  width: "180px",
                  cell: (s) => (
                    <span title={shapeLabels[s.shape][1]}>
                      {shapeLabels[s.shape][0]}
                      {s.distributed && <span class="secondary">across services</span>}
                    </span>
                  ),
                },
                {
                  title: "Parent",
                  width: "220px",
                  hideMedium: true,
                  cell: (s) => {
                    const row = trace.rowByKey.get(s.parentSpanId);
                    return row !== undefined && <a href={spanHref(trace, row)}>{spanTitle(trace, row)}</a>;
                  },
                },
              ]}
            />
          )}
        </IncrementalList>
      )}
    </Section>
  );
}

const maxNames = 5;

function Calls({ trace, section }: { trace: Trace; section: Siblings }) {
  const calls = sectionCalls(trace, section);

  return (
    <span class="links">
      {calls.slice(0, maxNames).map((c) => (
        <a key={c.title} href={spanHref(trace, c.row)}>
          {c.title}
          {c.calls > 1 && ` ×${c.calls}`}
        </a>
      ))}
      {calls.length > maxNames && <span class="muted">and {calls.length - maxNames} more</span>}
    </span>
  );
}

const [maxBars, maxTracks, trackHeight] = [60, 4, 6];

function MiniTimeline({ trace, section }: { trace: Trace; section: Siblings }) {
  const bars = sectionBars(trace, section, maxBars, maxTracks);
  const height = Math.max(1, ...bars.map((r) => r.track + 1)) * trackHeight;

  return (
    <svg
      class="mini-timeline"
      viewBox={`0 0 220 ${height}`}
      width="220"
      height={height}
      aria-hidden="true"
      focusable="false"
    >
      {bars.map((r) => (
        <rect
          key={r.row}
          x={r.from * 218}
          y={r.track * trackHeight}
          width={Math.max(2, r.length * 218 - 1)}
          height={trackHeight - 1}
        />
      ))}
    </svg>
  );
}

function ConcurrencyTable({ order }: { order: GetExecutionOrderResponse }) {
  return (
    <Section title="Concurrency" flush note="By operation, busiest first">
      {order.operations.length === 0 ? (
        <Empty title="No spans with timestamps" />
      ) : (
        <IncrementalList rows={order.operations}>
          {(rows) => (
            <Table
              label="Concurrency"
              rows={rows}
              id={(o) => `${o.serviceId} ${o.operation}`}
              columns={[
                { title: "Operation", cell: (o) => <Operation value={o} /> },
                { title: "Spans", alignRight: true, width: "72px", cell: (o) => o.spans },
                { title: "Peak", alignRight: true, width: "80px", cell: (o) => o.maxConcurrency },
                {
                  title: "Mean",
                  alignRight: true,
                  width: "72px",
                  hideSmall: true,
                  cell: (o) => formatShort(Number(o.meanConcurrency.toFixed(2))),
                },
                { title: "Utilization", alignRight: true, width: "92px", cell: (o) => formatPercent(o.utilisation) },
                { title: "Rate", alignRight: true, width: "84px", hideMedium: true, cell: (o) => formatRate(o.rate) },
                {
                  title: "p50",
                  alignRight: true,
                  width: "84px",
                  hideSmall: true,
                  cell: (o) => formatDuration(durationMillis(o.p50)),
                },
                { title: "Max", alignRight: true, width: "84px", cell: (o) => formatDuration(durationMillis(o.max)) },
              ]}
            />
          )}
        </IncrementalList>
      )}
    </Section>
  );
}
