import { useMemo } from "preact/hooks";
import { assembly } from "../api";
import type {
  GetExecutionOrderResponse,
  GetTraceResponse,
  Section as Siblings,
} from "../gen/triflow/assembly/v1/assembly_pb";
import { useLoad } from "../load";
import { formatRate, formatShare, formatShort } from "../model/number";
import { sectionCalls, sectionRuns, sectionsOfSeveral, shapeWords, spanTitle, violator } from "../model/order";
import { durationMillis, formatDuration } from "../model/time";
import { buildTrace, clocksDiffer, type Trace } from "../model/trace";
import { Operation } from "../parts/operation";
import { Section } from "../parts/page";
import { Gradual } from "../parts/paged";
import { Empty, Show } from "../parts/states";
import { Table } from "../parts/table";
import { withQuery } from "../router";

/** Execution order, ordering violations and concurrency of a trace. */
export function OrderPart({ id, data }: { id: string; data: GetTraceResponse }) {
  const order = useLoad(`order ${id}`, (signal) => assembly.getExecutionOrder({ traceId: id }, { signal }));
  const trace = useMemo(
    () =>
      buildTrace(data.resourceSpans, data.spanNotes, clocksDiffer(data.summary?.clocks ?? []) ? "adjusted" : "none"),
    [data],
  );
  return (
    <Show of={order} rows={10}>
      {(found) => (
        <>
          {found.violations.length > 0 && <Violations trace={trace} data={data} violations={found.violations} />}
          <Sections trace={trace} order={found} />
          <Loads order={found} />
        </>
      )}
    </Show>
  );
}

const spanHref = (trace: Trace, row: number) => withQuery({ view: undefined, span: trace.keys[row] });

function Violations({ trace, data, violations }: { trace: Trace; data: GetTraceResponse; violations: string[] }) {
  return (
    <Section title="Ordering violations" note="Timestamps that contradict causal order or were corrected">
      <Gradual rows={violations}>
        {(rows) => (
          <ul class="findings">
            {rows.map((v) => {
              const row = violator(trace, data.findings, v);
              return (
                <li key={v}>
                  {v} {row >= 0 && <a href={spanHref(trace, row)}>View span</a>}
                </li>
              );
            })}
          </ul>
        )}
      </Gradual>
    </Section>
  );
}

function Sections({ trace, order }: { trace: Trace; order: GetExecutionOrderResponse }) {
  const sections = useMemo(() => sectionsOfSeveral(order), [order]);
  return (
    <Section title="Execution order" flush note="Groups of sibling spans">
      {sections.length === 0 ? (
        <Empty title="No span has multiple children" />
      ) : (
        <Gradual rows={sections}>
          {(rows) => (
            <Table
              label="Execution order"
              rows={rows}
              id={(s) => `${s.parentSpanId} ${s.spanIds[0]}`}
              columns={[
                { title: "Spans", cell: (s) => <Calls trace={trace} section={s} /> },
                { title: "Timeline", width: "240px", wide: true, cell: (s) => <Runs trace={trace} section={s} /> },
                {
                  title: "Execution",
                  width: "180px",
                  cell: (s) => (
                    <span title={shapeWords[s.shape][1]}>
                      {shapeWords[s.shape][0]}
                      {s.distributed && <span class="second">across services</span>}
                    </span>
                  ),
                },
                {
                  title: "Parent",
                  width: "220px",
                  broad: true,
                  cell: (s) => {
                    const row = trace.rowOf.get(s.parentSpanId);
                    return row !== undefined && <a href={spanHref(trace, row)}>{spanTitle(trace, row)}</a>;
                  },
                },
              ]}
            />
          )}
        </Gradual>
      )}
    </Section>
  );
}

const named = 5;

function Calls({ trace, section }: { trace: Trace; section: Siblings }) {
  const calls = sectionCalls(trace, section);
  return (
    <span class="links">
      {calls.slice(0, named).map((c) => (
        <a key={c.title} href={spanHref(trace, c.row)}>
          {c.title}
          {c.calls > 1 && ` ×${c.calls}`}
        </a>
      ))}
      {calls.length > named && <span class="dim">and {calls.length - named} more</span>}
    </span>
  );
}

const [mostRuns, tracks, track] = [60, 4, 6];

function Runs({ trace, section }: { trace: Trace; section: Siblings }) {
  const runs = sectionRuns(trace, section, mostRuns, tracks);
  const height = Math.max(1, ...runs.map((r) => r.track + 1)) * track;
  return (
    <svg class="runs" viewBox={`0 0 220 ${height}`} width="220" height={height} aria-hidden="true" focusable="false">
      {runs.map((r) => (
        <rect
          key={r.row}
          x={r.from * 218}
          y={r.track * track}
          width={Math.max(2, r.length * 218 - 1)}
          height={track - 1}
        />
      ))}
    </svg>
  );
}

function Loads({ order }: { order: GetExecutionOrderResponse }) {
  return (
    <Section title="Concurrency" flush note="By operation, busiest first">
      {order.operations.length === 0 ? (
        <Empty title="No spans with timestamps" />
      ) : (
        <Gradual rows={order.operations}>
          {(rows) => (
            <Table
              label="Concurrency"
              rows={rows}
              id={(o) => `${o.service} ${o.operation}`}
              columns={[
                { title: "Operation", cell: (o) => <Operation of={o} /> },
                { title: "Spans", right: true, width: "72px", cell: (o) => o.spans },
                { title: "Peak", right: true, width: "80px", cell: (o) => o.maxConcurrency },
                {
                  title: "Mean",
                  right: true,
                  width: "72px",
                  wide: true,
                  cell: (o) => formatShort(Number(o.meanConcurrency.toFixed(2))),
                },
                { title: "Utilization", right: true, width: "92px", cell: (o) => formatShare(o.utilisation) },
                { title: "Rate", right: true, width: "84px", broad: true, cell: (o) => formatRate(o.rate) },
                {
                  title: "p50",
                  right: true,
                  width: "84px",
                  wide: true,
                  cell: (o) => formatDuration(durationMillis(o.p50)),
                },
                { title: "Max", right: true, width: "84px", cell: (o) => formatDuration(durationMillis(o.max)) },
              ]}
            />
          )}
        </Gradual>
      )}
    </Section>
  );
}
