import { useState } from "preact/hooks";
import { Attributes } from "../components/attributes";
import { DateTime, Section } from "../components/page";
import { syntaxError } from "../components/query-bar";
import { Empty, ErrorAlert, Loading } from "../components/states";
import { Status, StatusIcon } from "../components/status";
import { Table } from "../components/table";
import { Status_StatusCode } from "../gen/opentelemetry/proto/trace/v1/trace_pb";
import type { SpanSummary } from "../gen/triflow/assembly/v1/assembly_pb";
import { pluralize } from "../model/labels";
import { serviceHref, serviceLabel } from "../model/service";
import { durationMillis, formatDuration, formatTimestamp, millis } from "../model/time";
import { spanKindLabel } from "../model/trace";
import type { PageRange } from "../range";
import { href, setQuery, useRoute, withQuery } from "../router";
import { maxTailSpans, type SpanTail, spanKey, useSpanTail } from "../tail";
import { SearchBar, useSearchText } from "./search";

/** Spans as they arrive, before sampling. The range is used only to complete the query. */
export function SpanTailView({ range }: { range: PageRange }) {
  const query = useSearchText();
  const tail = useSpanTail(query);
  const error = syntaxError(tail.error);

  return (
    <>
      <SearchBar signal="traces" range={range} error={error} onSubmit={(q) => setQuery({ q, show: undefined })} />
      {!error && <LiveSpans key={query} tail={tail} />}
    </>
  );
}

/** Focusing or expanding a span pauses the list, so that its row stays in place. */
function LiveSpans({ tail }: { tail: SpanTail }) {
  const [paused, setPaused] = useState<SpanSummary[]>();
  const expandedKey = useRoute().query.get("show");
  const hasExpandedSpan = tail.spans?.some((s) => spanKey(s) === expandedKey);
  if (hasExpandedSpan && !paused) setPaused(tail.spans);
  const rows = paused ?? tail.spans;

  const toggle = () => {
    setQuery({ show: undefined });
    setPaused(paused ? undefined : rows);
  };

  const notes = [paused ? "Paused" : `The newest ${maxTailSpans} spans, before sampling`];
  if (tail.dropped) notes.push(`${pluralize(tail.dropped, "span")} skipped because they arrive too fast`);
  const missing = tail.missingReplicas ?? [];

  return (
    <Section
      title="Live tail"
      flush
      note={notes.join("; ")}
      actions={
        <button type="button" class="button" onClick={toggle}>
          {paused ? "Resume" : "Pause"}
        </button>
      }
    >
      {tail.error && <ErrorAlert error={tail.error} />}
      {missing.length > 0 && (
        <p class="partial-results" role="status">
          <Status tone="warn">{`${pluralize(missing.length, "assembly replica")} unreachable`}</Status>
          <span class="muted">Results exclude: {missing.join(", ")}</span>
        </p>
      )}
      {!rows && !tail.error && <Loading />}
      {rows?.length === 0 && <Empty title="Waiting for matching spans">One span must satisfy the whole query.</Empty>}
      {rows && rows.length > 0 && (
        <div onFocusIn={() => setPaused(rows)}>
          <SpanTable rows={rows} expandedKey={expandedKey} />
        </div>
      )}
    </Section>
  );
}

function SpanTable({ rows, expandedKey }: { rows: SpanSummary[]; expandedKey: string | null }) {
  return (
    <Table
      label="Spans"
      rows={rows}
      id={spanKey}
      href={(s) => withQuery({ show: spanKey(s) === expandedKey ? undefined : spanKey(s) })}
      renderDetails={(s) => spanKey(s) === expandedKey && <SpanDetails span={s} />}
      columns={[
        { title: "Start", width: "136px", cell: (s) => <DateTime ms={millis(s.startTime)} /> },
        {
          title: "Span",
          cell: (s) => (
            <span class="trace-name">
              <strong>{serviceLabel(s.serviceId)}</strong> <span>{s.name}</span>
              {s.status?.code === Status_StatusCode.ERROR && (
                <span class="trace-error">
                  <StatusIcon tone="bad" /> {s.status.message || "Error"}
                </span>
              )}
            </span>
          ),
        },
        { title: "Kind", width: "100px", hideSmall: true, cell: (s) => spanKindLabel(s.kind) },
        { title: "Duration", alignRight: true, width: "90px", cell: (s) => formatDuration(durationMillis(s.duration)) },
        {
          title: "Trace",
          width: "100px",
          hideSmall: true,
          cell: (s) => (
            <a href={traceHref(s)}>
              <code>{s.traceId.slice(0, 8)}</code>
            </a>
          ),
        },
      ]}
    />
  );
}

function SpanDetails({ span }: { span: SpanSummary }) {
  const keys = Object.keys(span.attributes).sort();

  return (
    <section class="record" aria-label="Span">
      <p class="links">
        <span class="muted">{formatTimestamp(millis(span.startTime))}</span>
        <a href={serviceHref(span.serviceId)}>{serviceLabel(span.serviceId)}</a>
        <a href={traceHref(span)}>View trace</a>
      </p>
      <Attributes title="Attributes" list={keys.map((key) => ({ key, value: span.attributes[key]! }))} />
    </section>
  );
}

const traceHref = (s: SpanSummary) => href(`/traces/${s.traceId}`, { span: s.spanId });
