import { Attributes } from "../components/attributes";
import { Icon } from "../components/icons";
import { CopyButton } from "../components/page";
import { useKeys } from "../keys";
import { attributes } from "../model/attributes";
import { serviceHref } from "../model/service";
import { errorOf, isLineOfFrame, peerOf, serviceNameOf } from "../model/span";
import { formatDuration } from "../model/time";
import { spanKindLabel, type Trace } from "../model/trace";
import { href } from "../router";

/** The details of a span, in a drawer as wide as the page. Its error comes first. */
export function SpanDrawer({ trace, row, onClose }: { trace: Trace; row: number; onClose: () => void }) {
  const { span, resource, scope, note } = trace.sources[row]!;
  const since = (nano: bigint) => formatDuration(Number(nano - span.startTimeUnixNano) / 1e6);
  const peer = peerOf(trace, row);
  const stackTrace = errorOf(trace, row)?.stackTrace;
  const service = trace.services[trace.service[row]!];
  useKeys({ Escape: onClose });

  return (
    <section class="drawer" aria-label={`Span ${span.name}`}>
      <div class="drawer-head">
        <h2 class="name">
          {serviceNameOf(trace, row)} {span.name} {peer && <span class="muted">→ {peer}</span>}
        </h2>
        <span class="muted">
          {formatDuration(trace.duration[row]!)} · starts at {formatDuration(trace.start[row]!)} ·{" "}
          {spanKindLabel(span.kind)}
        </span>
        <button type="button" class="icon-button" aria-label="Close" title="Close (Esc)" onClick={onClose}>
          <Icon name="close" />
        </button>
      </div>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the details scroll */}
      <div class="drawer-body" key={trace.keys[row]} tabIndex={0}>
        <SpanErrorQuote trace={trace} row={row} />
        {stackTrace && <StackTrace text={stackTrace} frame={note?.applicationFrame ?? ""} />}
        {note && note.qualityFlags.length > 0 && (
          <p class="tone-warn">
            Data quality warnings: {note.qualityFlags.map((f) => f.replaceAll("_", " ")).join(", ")}
          </p>
        )}
        <div class="two-columns">
          <Attributes title="Attributes" list={attributes(span.attributes)} />
          <Attributes title="Resource" list={attributes(resource?.attributes ?? [])} />
        </div>
        {span.events.map((e, i) => (
          <Attributes
            key={i}
            title={`Event ${e.name} at +${since(e.timeUnixNano)}`}
            list={attributes(e.attributes).filter((a) => a.value !== stackTrace)}
          />
        ))}
        <p class="links muted">
          {note?.serviceId && <a href={href(serviceHref(note.serviceId))}>{service}</a>}
          <CopyButton value={trace.ids[row]!} label="span ID" />
          {scope?.name && (
            <span class="name">
              Instrumentation scope: {scope.name} {scope.version}
            </span>
          )}
        </p>
      </div>
    </section>
  );
}

/** The error of a span, and the frame of the application that raised it. */
function SpanErrorQuote({ trace, row }: { trace: Trace; row: number }) {
  const { span, note } = trace.sources[row]!;
  const error = errorOf(trace, row);
  if (!error) return null;

  const status = span.status?.message ?? "";

  return (
    <div class="error-quote">
      <code class="tone-bad">{error.message}</code>
      {!error.message.includes(status) && <code>Status: {status}</code>}
      {note?.applicationFrame && (
        <span>
          Raised in <code class="strong">{note.applicationFrame}</code>
        </span>
      )}
    </div>
  );
}

/** A stack trace, which is folded if the frame of the application is known. That frame is marked. */
function StackTrace({ text, frame }: { text: string; frame: string }) {
  const lines = text.trimEnd().split("\n");

  return (
    <details open={!frame}>
      <summary>Stack trace</summary>
      <pre class="stack-trace">
        {lines.map((line, i) => (isLineOfFrame(line, frame) ? <mark key={i}>{`${line}\n`}</mark> : `${line}\n`))}
      </pre>
    </details>
  );
}
