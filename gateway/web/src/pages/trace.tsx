import { useEffect, useMemo, useState } from "preact/hooks";
import { assembly, isNotFound } from "../api";
import { openWithTenant } from "../auth";
import { lazy } from "../components/lazy";
import { Operation } from "../components/operation";
import { CopyButton, Page, Section, Stat, Tabs } from "../components/page";
import { QueryView } from "../components/states";
import { Table } from "../components/table";
import { Waterfall } from "../components/waterfall";
import {
  CriticalPathStatus,
  type GetCriticalPathResponse,
  type GetTraceResponse,
  TraceState,
  type TraceSummary,
} from "../gen/triflow/assembly/v1/assembly_pb";
import { ClockStatus } from "../gen/triflow/assembly/v1/clock_pb";
import { findingLabels } from "../model/labels";
import { formatPercent } from "../model/number";
import { outcomeOf } from "../model/span";
import { durationMillis, formatDuration, formatTimestamp, millis } from "../model/time";
import { criticalRows, deepestFailedRow } from "../model/timeline";
import { buildTrace, hasClockSkew } from "../model/trace";
import { useQuery } from "../query";
import { setQuery, useRoute, useView, withQuery } from "../router";
import { ControlFlow } from "./control-flow";
import { SpanDrawer } from "./span";
import { TraceLogs } from "./trace-logs";
import { MissingTrace } from "./trace-missing";

const FlameView = lazy("flame graph", async () => (await import("./analysis")).FlameView);
const ExecutionOrderView = lazy("execution order", async () => (await import("./analysis")).ExecutionOrderView);
const TraceDiffView = lazy("trace diff", async () => (await import("./analysis")).TraceDiffView);

const views = [
  { id: "", label: "Timeline" },
  { id: "flame", label: "Flame graph" },
  { id: "order", label: "Execution order" },
  { id: "diff", label: "Compare" },
];

/** Spans and log records can still arrive for about this time after a trace is stored. */
const lateMillis = 60_000;

/** Returns how often to reload a trace that can still change. */
function refreshMillisOf(summary: TraceSummary | undefined): number | undefined {
  if (summary?.state === TraceState.OPEN) return 1000;
  return Date.now() - millis(summary?.settleTime) < lateMillis ? 5000 : undefined;
}

/** Trace details: timeline, critical path, logs and analysis tabs. */
export function TracePage({ id }: { id: string }) {
  const view = useView(views).id;
  const [intervalMillis, setIntervalMillis] = useState<number>();
  const trace = useQuery(`trace ${id}`, (signal) => assembly.getTrace({ traceId: id }, { signal }), { intervalMillis });

  const path = useQuery(`path ${id}`, (signal) => assembly.getCriticalPath({ traceId: id }, { signal }), {
    intervalMillis,
  });

  const summary = trace.data?.summary;

  // Sampling can drop a trace while it is shown.
  const missing = trace.error && isNotFound(trace.error) ? trace.error : undefined;
  useEffect(() => setIntervalMillis(missing ? undefined : refreshMillisOf(summary)), [summary, missing]);

  const reload = () => {
    trace.reload();
    path.reload();
  };

  const title = summary ? `${summary.rootService || "no root"} ${summary.rootOperation}` : `Trace ${id.slice(0, 8)}`;

  return (
    <Page
      title={title}
      breadcrumb={{ href: "/traces", label: "Traces" }}
      actions={
        <>
          <CopyButton value={id} label="trace ID" text={id.slice(0, 8)} />
          <a class="button" href={`/sampling?trace=${id}`}>
            Sampling decision
          </a>
          <a class="button" href={`/api/v1/traces/${id}`} target="_blank" rel="noreferrer" onClick={openWithTenant}>
            Raw JSON
          </a>
        </>
      }
    >
      {missing && <MissingTrace id={id} error={missing} onRetry={reload} />}
      {!missing && (
        <QueryView query={trace} rows={10}>
          {(data) => (
            <>
              <Summary data={data} path={path.data} />
              <Tabs label="View" current={view} items={views.map((v) => ({ ...v, href: withQuery({ view: v.id }) }))} />
              {view === "" && <Timeline data={data} path={path.data} />}
              {view === "order" && <ExecutionOrderView id={id} data={data} />}
              {view === "diff" && <TraceDiffView id={id} summary={data.summary} />}
            </>
          )}
        </QueryView>
      )}
      {view === "order" && <ControlFlow id={id} />}
      {view === "flame" && !missing && <FlameView name={id} source={{ traceId: id }} />}
      {view === "" && (
        <>
          {path.error && trace.data && !missing && <QueryView query={path}>{() => null}</QueryView>}
          <TraceLogs id={id} intervalMillis={intervalMillis} />
        </>
      )}
    </Page>
  );
}

function Timeline({ data, path }: { data: GetTraceResponse; path: GetCriticalPathResponse | undefined }) {
  const { query } = useRoute();
  const onlyPath = query.get("highlight") === "critical-path";
  const setOnlyPath = (on: boolean) => setQuery({ highlight: on ? "critical-path" : undefined }, "replace");
  const aligned = query.get("clocks") !== "raw";
  const setAligned = (on: boolean) => setQuery({ clocks: on ? undefined : "raw" }, "replace");

  const skewed = hasClockSkew(data.summary?.clocks ?? []);
  const estimated = data.summary?.clocks.some((c) => c.status === ClockStatus.ESTIMATED);
  const selectedSkewMode = aligned ? "adjusted" : "raw";
  const clocks = skewed ? selectedSkewMode : "none";
  const trace = useMemo(() => buildTrace(data.resourceSpans, data.spanNotes, clocks), [data, clocks]);
  const critical = useMemo(() => criticalRows(trace, path?.segments ?? []), [trace, path]);

  const selected = query.get("span") ?? "";
  const [closed, setClosed] = useState(false);
  const failedRow = useMemo(() => deepestFailedRow(trace), [trace]);
  const showsDefault = !selected && !closed;
  const row = showsDefault ? failedRow : (trace.rowByKey.get(selected) ?? -1);
  const choose = (r: number) => setQuery({ span: trace.keys[r] }, "replace");

  const close = () => {
    setClosed(true);
    setQuery({ span: undefined }, "replace");
  };

  return (
    <>
      {data.findings.length > 0 && (
        <Section title="Warnings" note="Structural problems in this trace">
          <ul class="findings">
            {data.findings.map((f) => (
              <li key={`${f.kind} ${f.spanId} ${f.detail}`}>
                <strong>{findingLabels[f.kind]}</strong> {f.detail}
                {f.explainedByClocks && "; explained by clock skew"}
              </li>
            ))}
          </ul>
        </Section>
      )}
      <Section
        title="Spans"
        flush
        note={
          critical.order.length > 0
            ? "Red: failed. Underlined: critical path, dashed if uncertain."
            : "Critical path unavailable"
        }
        actions={
          <>
            {skewed && (
              <label class="check" title="Correct timestamps using host clock offsets estimated from calls">
                <input type="checkbox" checked={aligned} onChange={(e) => setAligned(e.currentTarget.checked)} />
                Adjust clock skew{estimated && " (estimated from one call)"}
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
      {row >= 0 && <SpanDrawer trace={trace} row={row} onClose={close} />}
      {path && path.shares.length > 0 && (
        <Section title="Critical path" flush note="By operation, longest first">
          <Table
            label="Critical path"
            rows={path.shares}
            id={(s) => `${s.serviceId} ${s.operation} ${s.transitTo}`}
            columns={[
              { title: "Operation", cell: (s) => <Operation value={s} /> },
              {
                title: "Time",
                alignRight: true,
                width: "120px",
                cell: (s) => formatDuration(durationMillis(s.duration)),
              },
              { title: "Share", alignRight: true, width: "100px", cell: (s) => formatPercent(s.share) },
            ]}
          />
        </Section>
      )}
    </>
  );
}

function Summary({ data, path }: { data: GetTraceResponse; path: GetCriticalPathResponse | undefined }) {
  const s = data.summary;
  const isLive = s?.state === TraceState.OPEN;
  const trace = useMemo(() => buildTrace(data.resourceSpans, data.spanNotes), [data]);
  const [tone, outcome] = outcomeOf(trace, isLive);

  const missing = s?.missingSpanCount
    ? ` (at least ${s.missingSpanCount} missing, ${formatPercent(s.completeness)} received)`
    : "";

  const notes = [
    isLive && "Live: more spans may arrive, and the page updates.",
    s?.state === TraceState.INCOMPLETE && `Incomplete: ${s.incompleteReason}${missing}.`,
    s?.provisional && "The sampling decision is provisional.",
    path?.status === CriticalPathStatus.PARTIAL && `The critical path is partial: ${path.reason}.`,
  ].filter(Boolean);

  return (
    <>
      <div class="trace-summary">
        <div>
          <p class={`trace-outcome tone-${tone}`}>{outcome}</p>
          <p class="muted">Started {formatTimestamp(millis(s?.startTime))}</p>
        </div>
        <dl class="trace-figures">
          <Stat label="Duration">{formatDuration(durationMillis(s?.duration))}</Stat>
          <Stat label="Spans">{s?.spanCount ?? "–"}</Stat>
          <Stat label="Errors">{s?.errorCount ?? "–"}</Stat>
          <Stat label="Services">{s?.serviceIds.length ?? "–"}</Stat>
        </dl>
      </div>
      {notes.length > 0 && <p class="muted">{notes.join(" ")}</p>}
    </>
  );
}
