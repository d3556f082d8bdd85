import { useMemo, useState } from "preact/hooks";
import { assembly } from "../api";
import type { TraceSummary } from "../gen/triflow/assembly/v1/assembly_pb";
import type { AlignedSpans, CompareTwoTracesResponse } from "../gen/triflow/assembly/v1/compare_pb";
import { useLoad } from "../load";
import { alignedText, differing, longerBy } from "../model/difference";
import { formatSigned } from "../model/number";
import { durationMillis, formatDuration } from "../model/time";
import { Operation } from "../parts/operation";
import { Figure, Section } from "../parts/page";
import { Gradual } from "../parts/paged";
import { Empty, Show } from "../parts/states";
import { Table } from "../parts/table";
import { TraceTable } from "../parts/traces";
import { useAddress, withQuery } from "../router";

/** Compares a trace with a baseline trace, or shows a picker if the URL does not specify one. */
export function TwoPart({ id, summary }: { id: string; summary: TraceSummary | undefined }) {
  const other = useAddress().query.get("with") ?? "";
  return other ? <Two key={other} id={id} other={other} /> : <Choice id={id} summary={summary} />;
}

function Choice({ id, summary }: { id: string; summary: TraceSummary | undefined }) {
  const { rootService: service = "", rootOperation: operation = "" } = summary ?? {};
  const alike = useLoad(`similar ${id}`, (signal) =>
    assembly.searchTraces({ service, operation, pageSize: 200 }, { signal }),
  );
  return (
    <Section title="Select a baseline" flush note="Recent traces with the same root operation. To compare any two traces, select them in the search results.">
      <Show of={alike} rows={5}>
        {(data) => {
          const others = data.traces.filter(
            (t) => t.traceId !== id && t.rootService === service && t.rootOperation === operation,
          );
          if (others.length === 0) return <Empty title="No other traces with this root operation" />;
          return <TraceTable rows={others} href={(t) => withQuery({ with: t.traceId })} />;
        }}
      </Show>
    </Section>
  );
}

function Two({ id, other }: { id: string; other: string }) {
  const compared = useLoad(`trace diff ${id} ${other}`, (signal) =>
    assembly.compareTwoTraces({ traceId: id, otherTraceId: other }, { signal }),
  );
  return (
    <Show of={compared} rows={10}>
      {(data) => <Compared data={data} other={other} />}
    </Show>
  );
}

function Compared({ data, other }: { data: CompareTwoTracesResponse; other: string }) {
  const [all, setAll] = useState(false);
  const spans = useMemo(() => (all ? data.spans : differing(data)), [data, all]);
  const length = (d: typeof data.duration) => formatDuration(durationMillis(d));
  return (
    <>
      <dl class="figures">
        <Figure label="This trace">{length(data.duration)}</Figure>
        <Figure label="Baseline" note={<a href={`/traces/${other}`}>{other.slice(0, 8)}</a>}>
          {length(data.otherDuration)}
        </Figure>
        <Figure label="Difference">{formatSigned(longerBy(data.duration, data.otherDuration), formatDuration)}</Figure>
        <Figure label="Idle time difference">{formatSigned(longerBy(data.gap, data.otherGap), formatDuration)}</Figure>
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
          <Gradual rows={spans}>{(rows) => <Spans rows={rows} other={other} />}</Gradual>
        )}
      </Section>
    </>
  );
}

function Spans({ rows, other }: { rows: AlignedSpans[]; other: string }) {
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
              <Operation of={s} />
              {alignedText(s) && <span class="tag">{alignedText(s)}</span>}
            </span>
          ),
        },
        {
          title: "Spans",
          right: true,
          width: "100px",
          cell: ({ s }) => (s.count === s.otherCount ? s.count : `${s.count} vs. ${s.otherCount}`),
        },
        {
          title: "This trace",
          right: true,
          width: "100px",
          wide: true,
          cell: ({ s }) =>
            time(s.pathTime, s.spanId && withQuery({ view: undefined, with: undefined, span: s.spanId })),
        },
        {
          title: "Baseline",
          right: true,
          width: "100px",
          wide: true,
          cell: ({ s }) => time(s.otherPathTime, s.otherSpanId && `/traces/${other}?span=${s.otherSpanId}`),
        },
        {
          title: "Difference",
          right: true,
          width: "110px",
          cell: ({ s }) => formatSigned(longerBy(s.pathTime, s.otherPathTime), formatDuration),
        },
      ]}
    />
  );
}
