import { Attributes } from "../components/attributes";
import { CopyButton, Section } from "../components/page";
import { attributes } from "../model/attributes";
import { formatDuration } from "../model/time";
import { spanKindLabel, type Trace } from "../model/trace";

export function SpanDetail({ trace, row, onClose }: { trace: Trace; row: number; onClose: () => void }) {
  const { span, resource, scope, note } = trace.sources[row]!;
  const since = (nano: bigint) => formatDuration(Number(nano - span.startTimeUnixNano) / 1e6);

  return (
    <Section
      title={span.name}
      actions={
        <button type="button" class="button" onClick={onClose}>
          Close
        </button>
      }
    >
      <p class="muted">
        {trace.services[trace.service[row]!]} · {spanKindLabel(span.kind)} · {formatDuration(trace.duration[row]!)} ·
        starts at {formatDuration(trace.start[row]!)}
      </p>
      <CopyButton value={trace.ids[row]!} label="span ID" />
      {note && note.qualityFlags.length > 0 && (
        <p class="tone-warn">
          Data quality warnings: {note.qualityFlags.map((f) => f.replaceAll("_", " ")).join(", ")}
        </p>
      )}
      {trace.error[row] === 1 && <p class="tone-bad strong name">{span.status?.message || "Error status"}</p>}
      <Attributes title="Attributes" list={attributes(span.attributes)} />
      {span.events.length > 0 && (
        <>
          <h3>Events</h3>
          {span.events.map((e, i) => (
            <Attributes key={i} title={`${e.name} at +${since(e.timeUnixNano)}`} list={attributes(e.attributes)} />
          ))}
        </>
      )}
      <Attributes title="Resource" list={attributes(resource?.attributes ?? [])} />
      {scope?.name && (
        <p class="muted name">
          Instrumentation scope: {scope.name} {scope.version}
        </p>
      )}
    </Section>
  );
}
