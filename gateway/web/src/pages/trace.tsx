import { useMemo, useState } from "preact/hooks";
import { assembly, logs } from "../api";
import {
  CriticalPathStatus,
  type GetCriticalPathResponse,
  type GetTraceResponse,
} from "../gen/triflow/assembly/v1/assembly_pb";
import { useLoad } from "../load";
import { formatShare } from "../model/number";
import { durationMillis, formatDuration, formatMoment, millis } from "../model/time";
import { criticalRows } from "../model/timeline";
import { buildTrace, clocksDiffer } from "../model/trace";
import { findingWords } from "../model/words";
import { later } from "../parts/later";
import { Copy, Figure, Page, Section, Tabs } from "../parts/page";
import { Empty, Show } from "../parts/states";
import { Table } from "../parts/table";
import { Standing } from "../parts/traces";
import { Waterfall } from "../parts/waterfall";
import { setQuery, useAddress, useView, withQuery } from "../router";
import { follow } from "../token";
import { ControlFlow } from "./control";
import { LogTable } from "./logs";
import { SpanDetail } from "./span";

const FlamePart = later("flame graph", async () => (await import("./analysis")).FlamePart);
const OrderPart = later("execution order", async () => (await import("./analysis")).OrderPart);
const TwoPart = later("trace diff", async () => (await import("./analysis")).TwoPart);

const views = [
  { id: "", label: "Timeline" },
  { id: "flame", label: "Flame graph" },
  { id: "order", label: "Execution order" },
  { id: "diff", label: "Compare" },
];

/** Trace details: timeline, critical path, logs and analysis tabs. */
export function TracePage({ id }: { id: string }) {
  const view = useView(views).id;
  const trace = useLoad(`trace ${id}`, (signal) => assembly.getTrace({ traceId: id }, { signal }));
  const path = useLoad(`path ${id}`, (signal) => assembly.getCriticalPath({ traceId: id }, { signal }));
  const summary = trace.data?.summary;
  const title = summary ? `${summary.rootService || "no root"} ${summary.rootOperation}` : `Trace ${id.slice(0, 8)}`;
  return (
    <Page
      title={title}
      crumb={{ href: "/traces", label: "Traces" }}
      actions={
        <>
          <Copy value={id} label="trace ID" shown={id.slice(0, 8)} />
          <a class="button" href={`/sampling?trace=${id}`}>
            Sampling decision
          </a>
          <a class="button" href={`/api/v1/traces/${id}`} target="_blank" rel="noreferrer" onClick={follow}>
            Raw JSON
          </a>
        </>
      }
    >
      <Show of={trace} rows={10}>
        {(data) => (
          <>
            <Summary data={data} path={path.data} />
            <Tabs label="View" current={view} items={views.map((v) => ({ ...v, href: withQuery({ view: v.id }) }))} />
            {view === "" && <Timeline data={data} path={path.data} />}
            {view === "order" && <OrderPart id={id} data={data} />}
            {view === "diff" && <TwoPart id={id} summary={data.summary} />}
          </>
        )}
      </Show>
      {view === "flame" && <FlamePart name={id} of={{ traceId: id }} />}
      {view === "" && (
        <>
          {path.error && trace.data && <Show of={path}>{() => null}</Show>}
          <ControlFlow id={id} />
          <TraceLogs id={id} />
        </>
      )}
    </Page>
  );
}

function Timeline({ data, path }: { data: GetTraceResponse; path: GetCriticalPathResponse | undefined }) {
  const [onlyPath, setOnlyPath] = useState(false);
  const [aligned, setAligned] = useState(true);
  const differ = clocksDiffer(data.summary?.clocks ?? []);
  const clocks = !differ ? "none" : aligned ? "adjusted" : "raw";
  const trace = useMemo(() => buildTrace(data.resourceSpans, data.spanNotes, clocks), [data, clocks]);
  const critical = useMemo(() => criticalRows(trace, path?.segments ?? []), [trace, path]);
  const chosen = useAddress().query.get("span") ?? "";
  const row = trace.rowOf.get(chosen) ?? -1;
  const choose = (r: number) => setQuery({ span: trace.keys[r] }, "replace");
  return (
    <>
      {data.findings.length > 0 && (
        <Section title="Warnings" note="Structural problems in this trace">
          <ul class="findings">
            {data.findings.map((f) => (
              <li key={`${f.kind} ${f.spanId}`}>
                <strong>{findingWords[f.kind]}</strong> {f.detail}
                {f.explainedByClocks && "; explained by clock skew"}
              </li>
            ))}
          </ul>
        </Section>
      )}
      <div class={row >= 0 ? "trace-split" : undefined}>
        <Section
          title="Spans"
          flush
          note={
            critical.order.length > 0
              ? "The red line marks the critical path; dashed segments are uncertain"
              : "Critical path unavailable"
          }
          actions={
            <>
              {differ && (
                <label class="check" title="Correct timestamps using host clock offsets estimated from calls">
                  <input type="checkbox" checked={aligned} onChange={(e) => setAligned(e.currentTarget.checked)} />
                  Adjust clock skew
                </label>
              )}
              <label class="check">
                <input type="checkbox" checked={onlyPath} onChange={(e) => setOnlyPath(e.currentTarget.checked)} />
                Highlight critical path
              </label>
            </>
          }
        >
          <Waterfall trace={trace} critical={critical} row={row} onRow={choose} fade={onlyPath} onFade={setOnlyPath} />
        </Section>
        {row >= 0 && <SpanDetail trace={trace} row={row} onClose={() => setQuery({ span: undefined }, "replace")} />}
      </div>
      {path && path.shares.length > 0 && (
        <Section title="Critical path" flush note="By operation, longest first">
          <Table
            label="Critical path"
            rows={path.shares}
            id={(s) => `${s.service} ${s.operation}`}
            columns={[
              {
                title: "Operation",
                cell: (s) => (
                  <>
                    <strong>{s.service}</strong> {s.operation}
                  </>
                ),
              },
              {
                title: "Self time",
                right: true,
                width: "120px",
                cell: (s) => formatDuration(durationMillis(s.duration)),
              },
              { title: "Share", right: true, width: "100px", cell: (s) => formatShare(s.share) },
            ]}
          />
        </Section>
      )}
    </>
  );
}

function Summary({ data, path }: { data: GetTraceResponse; path: GetCriticalPathResponse | undefined }) {
  const s = data.summary;
  return (
    <dl class="figures">
      <Figure label="Duration">{formatDuration(durationMillis(s?.duration))}</Figure>
      <Standing of={s} />
      <Figure
        label="Spans"
        note={
          s &&
          s.missingSpanCount > 0 &&
          `at least ${s.missingSpanCount} missing, ${formatShare(s.completeness)} received`
        }
      >
        {s?.spanCount ?? "–"}
      </Figure>
      <Figure label="Errors" note={s?.error}>
        {s?.errorCount ?? "–"}
      </Figure>
      <Figure label="Services">{s?.services.length ?? "–"}</Figure>
      <Figure label="Critical path" note={path?.reason}>
        {path ? (path.status === CriticalPathStatus.COMPLETE ? "Complete" : "Partial") : "–"}
      </Figure>
      <Figure label="Start" note={formatMoment(millis(s?.startTime)).slice(0, 10)}>
        {formatMoment(millis(s?.startTime)).slice(11, 23)}
      </Figure>
    </dl>
  );
}

function TraceLogs({ id }: { id: string }) {
  const found = useLoad(`logs of ${id}`, (signal) => logs.searchLogs({ traceId: id, pageSize: 200 }, { signal }));
  return (
    <Section title="Trace logs" flush>
      <Show of={found} rows={3}>
        {(data) =>
          data.logs.length === 0 ? (
            <Empty title="No logs for this trace" />
          ) : (
            <LogTable rows={data.logs} />
          )
        }
      </Show>
    </Section>
  );
}
