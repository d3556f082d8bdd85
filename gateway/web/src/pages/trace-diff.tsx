import { useMemo, useState } from "preact/hooks";
import { assembly } from "../api";
import { Operation } from "../components/operation";
import { Section, Stat } from "../components/page";
import { IncrementalList } from "../components/paged";
import { Empty, QueryView } from "../components/states";
import { Table } from "../components/table";
import { TraceTable } from "../components/traces";
import type { TraceSummary } from "../gen/triflow/assembly/v1/assembly_pb";
import type { AlignedSpans, CompareTwoTracesResponse } from "../gen/triflow/assembly/v1/compare_pb";
import { alignedText, differingSpans, durationDelta } from "../model/comparison";
import { formatSigned } from "../model/number";
import { durationMillis, formatDuration } from "../model/time";
import { useQuery } from "../query";
import { useRoute, withQuery } from "../router";

/** Compares a trace with a baseline trace, or shows a picker if the URL does not specify one. */
export function TraceDiffView({ id, summary }: { id: string; summary: TraceSummary | undefined }) {
  const baselineId = useRoute().query.get("with") ?? "";

  return baselineId ? (
    <TraceDiff key={baselineId} id={id} baselineId={baselineId} />
  ) : (
    <BaselinePicker id={id} summary={summary} />
  );
}

function BaselinePicker({ id, summary }: { id: string; summary: TraceSummary | undefined }) {
  const { rootServiceId: service = "", rootOperation: operation = "" } = summary ?? {};

  const similar = useQuery(`similar ${id}`, (signal) =>
    assembly.searchTraces({ service, operation, pageSize: 200 }, { signal }),
  );

  return (
    <Section
      title="Select a baseline"
      flush
      note="Recent traces with the same root operation. To compare any two traces, select them in the search results."
    >
      <QueryView query={similar} rows={5}>
        {(data) => {
          const others = data.traces.filter(
            (t) => t.traceId !== id && t.rootServiceId === service && t.rootOperation === operation,
          );

          if (others.length === 0) return <Empty title="No other traces with this root operation" />;
          return <TraceTable rows={others} href={(t) => withQuery({ with: t.traceId })} />;
        }}
      </QueryView>
    </Section>
  );
}

function TraceDiff({ id, baselineId }: { id: string; baselineId: string }) {
  const compared = useQuery(`trace diff ${id} ${baselineId}`, (signal) =>
    assembly.compareTwoTraces({ traceId: id, otherTraceId: baselineId }, { signal }),
  );

  return (
    <QueryView query={compared} rows={10}>
      {(data) => <DiffResults data={data} baselineId={baselineId} />}
    </QueryView>
  );
}

function DiffResults({ data, baselineId }: { data: CompareTwoTracesResponse; baselineId: string }) {
  const [all, setAll] = useState(false);
  const spans = useMemo(() => (all ? data.spans : differingSpans(data)), [data, all]);
  const length = (d: typeof data.duration) => formatDuration(durationMillis(d));

  return (
    <>
      <dl class="stats">
        <Stat label="This trace">{length(data.duration)}</Stat>
        <Stat label="Baseline" note={<a href={`/traces/${baselineId}`}>{baselineId.slice(0, 8)}</a>}>
          {length(data.otherDuration)}
        </Stat>
        <Stat label="Difference">{formatSigned(durationDelta(data.duration, data.otherDuration), formatDuration)}</Stat>
        <Stat label="Idle time difference">{formatSigned(durationDelta(data.gap, data.otherGap), formatDuration)}</Stat>
      </dl>
      <Section
        title="Span comparison"
        flush
        note="Aligned by call path; durations are self time on the critical path"
        actions={
          <>
            <label class="check">
              <input type="checkbox" checked={all} onChange={(e) => setAll(e.currentTarget.checked)} />
              Show unchanged spans
            </label>
            <a class="button" href={withQuery({ with: undefined })}>
              Change baseline
            </a>
          </>
        }
      >
        {spans.length === 0 ? (
          <Empty title="No differences in structure or timing" />
        ) : (
          <IncrementalList rows={spans}>{(rows) => <Spans rows={rows} baselineId={baselineId} />}</IncrementalList>
        )}
      </Section>
    </>
  );
}

function Spans({ rows, baselineId }: { rows: AlignedSpans[]; baselineId: string }) {
  const time = (d: AlignedSpans["pathTime"], href: string) =>
    href ? (
      <a href={href} title="View span">
        {formatDuration(durationMillis(d))}
      </a>
    ) : (
      formatDuration(durationMillis(d))
    );

  return (
    <Table
      label="Span comparison"
      rows={rows.map((s, i) => ({ s, i }))}
      id={({ i }) => String(i)}
      columns={[
        {
          title: "Operation",
          cell: ({ s }) => (
            <span class="name" style={{ paddingLeft: `${Math.min(s.depth, 24) * 13}px` }}>
              <Operation value={s} />
              {alignedText(s) && <span class="tag">{alignedText(s)}</span>}
            </span>
          ),
        },
        {
          title: "Spans",
          alignRight: true,
          width: "100px",
          cell: ({ s }) => (s.count === s.otherCount ? s.count : `${s.count} vs. ${s.otherCount}`),
        },
        {
          title: "This trace",
          alignRight: true,
          width: "100px",
          hideSmall: true,
          cell: ({ s }) =>
            time(s.pathTime, s.spanId && withQuery({ view: undefined, with: undefined, span: s.spanId })),
        },
        {
          title: "Baseline",
          alignRight: true,
          width: "100px",
          hideSmall: true,
          cell: ({ s }) => time(s.otherPathTime, s.otherSpanId && `/traces/${baselineId}?span=${s.otherSpanId}`),
        },
        {
          title: "Difference",
          alignRight: true,
          width: "110px",
          cell: ({ s }) => formatSigned(durationDelta(s.pathTime, s.otherPathTime), formatDuration),
        },
      ]}
    />
  );
}
